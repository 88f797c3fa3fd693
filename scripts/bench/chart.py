"""Draws SVG charts: ratios as horizontal bars, and latencies as lines."""

import math
from xml.sax.saxutils import escape

# An image can't know the theme of its page, so these colours are readable both on white and on black.
TEXT = "#747e89"
BARS = ("#2f81f7", "#d9822b", "#2da44e", "#a371f7")
WIDTH, LEFT, TOP = 730, 226, 62
UNIT = 225  # the length of a ratio of 1
RATIO_MAX = 2  # a longer bar is cut and gets a tip, so that it does not squeeze the others
BAR, GAP = 12, 10
PANEL_LEFT, PANEL_TOP, PANEL_BOTTOM, PANEL_GAP = 62, 84, 324, 24
PERCENTILES = {"median": ' stroke-width="2.5"', "99th percentile": ' stroke-width="1.5" stroke-dasharray="5 4"'}
CENTRED = ' text-anchor="middle"'


def text(x, y, words, attributes=""):
    return f'<text x="{x:g}" y="{y:g}"{attributes}>{escape(words)}</text>'


def legend(x, name, colour):
    return f'<path d="M{x} 33h11v11h-11z" fill="{colour}"/>' + text(x + 17, 43, name)


def document(title, height, parts):
    size = f'width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}"'
    font = f'font-family="system-ui, sans-serif" font-size="13" fill="{TEXT}"'
    heading = [f"<title>{escape(title)}</title>", text(WIDTH / 2, 18, title, CENTRED + ' font-weight="600"')]
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" role="img" {size} {font}>', *heading, *parts, "</svg>\n"])


def bar(y, ratio, colour):
    length = round(min(ratio, RATIO_MAX) * UNIT)
    half = (BAR - 1) / 2
    end = f"l8 {half} -8 {half}" if ratio > RATIO_MAX else f"v{BAR - 1}"
    # The figure of a bar that ends just short of the line at 1 goes behind that line.
    label_x = UNIT if UNIT - 34 < length < UNIT else length + (8 if ratio > RATIO_MAX else 0)
    shape = f'<path d="M{LEFT} {y}h{length}{end}H{LEFT}z" fill="{colour}"/>'
    return shape + text(LEFT + label_x + 5, y + BAR - 2, f"{ratio:.2f}", ' font-size="11"')


def draw(title, rows):
    """`rows` has, for the name of each row, its ratio in each series."""
    series = list(next(iter(rows.values())))
    colours = [BARS[number % len(BARS)] for number in range(len(series))]
    row_height = len(series) * BAR + GAP
    bottom = TOP + len(rows) * row_height
    parts = []
    for number, (name, colour) in enumerate(zip(series, colours)):
        x = LEFT + number * min(UNIT, (WIDTH - LEFT) // len(series))
        parts.append(legend(x, name, colour))
    for number, (name, ratios) in enumerate(rows.items()):
        y = TOP + number * row_height
        parts.append(text(LEFT - 10, y + len(series) * BAR / 2 + 4, name, ' text-anchor="end"'))
        parts += [bar(y + index * BAR, ratios[one], colours[index]) for index, one in enumerate(series)]
    parts.append(f'<path d="M{LEFT + UNIT} {TOP - 6}V{bottom}" stroke="{TEXT}" stroke-width="1.5"/>')
    for offset, words, anchor in ((-24, "← slower", "end"), (0, "1.0", "middle"), (24, "faster →", "start")):
        parts.append(text(LEFT + UNIT + offset, bottom + 16, words, f' text-anchor="{anchor}"'))
    return document(title, bottom + 26, parts)


def log_scale(values, start, end):
    """Returns a function that maps the smallest of `values` to the coordinate `start`, and the largest to `end`."""
    span = math.log(max(values) / min(values)) or 1
    return lambda value: round(start + (end - start) * math.log(value / min(values)) / span, 1)


def latency_ticks(latencies):
    """The part of 0.1, 0.3, 1, 3 ... that encloses the latencies."""
    ticks = [digit * 10.0**power for power in range(-4, 7) for digit in (1, 3)]
    low, high = min(latencies, default=1), max(latencies, default=1)
    return [tick for before, tick, after in zip(ticks, ticks[1:], ticks[2:]) if after > low and before < high]


def latency_panel(name, series, left, width, y_of):
    rates = list(next(iter(series.values())))
    x_of = log_scale(rates, left + 20, left + width - 20)
    parts = [text(left + width / 2, PANEL_TOP - 10, name, CENTRED + ' font-weight="600"')]
    parts += [text(x_of(rate), PANEL_BOTTOM + 16, f"{rate:,}", CENTRED + ' font-size="11"') for rate in rates]
    parts.append(text(left + width / 2, PANEL_BOTTOM + 34, "requests per second", CENTRED))
    for number, (points, colour) in enumerate(zip(series.values(), BARS)):
        for index, style in enumerate(PERCENTILES.values()):
            line = [(x_of(rate), y_of(point[index])) for rate, point in points.items() if point and point[index]]
            coordinates = " ".join(f"{x},{y}" for x, y in line)
            parts.append(f'<polyline points="{coordinates}" fill="none" stroke="{colour}"{style}/>')
            parts += [f'<circle cx="{x}" cy="{y}" r="{2 if index else 3.5}" fill="{colour}"/>' for x, y in line]
        style = f'{CENTRED} font-size="11" fill="{colour}"'
        parts += [text(x_of(rate), PANEL_TOP + 12 * (number + 1), "overload", style) for rate, point in points.items() if not point]
    return parts


def draw_latencies(title, panels):
    """panels[command][server][rate] has the PERCENTILES in ms, or None for an overload. Both axes are logarithmic."""
    curves = [points for series in panels.values() for points in series.values()]
    ticks = latency_ticks([ms for points in curves for point in points.values() for ms in point or () if ms])
    y_of = log_scale(ticks, PANEL_BOTTOM, PANEL_TOP)
    parts = [text(PANEL_LEFT - 8, y_of(tick) + 4, f"{tick:g} ms", ' text-anchor="end" font-size="11"') for tick in ticks]
    x = PANEL_LEFT
    for name, colour in zip(next(iter(panels.values())), BARS):
        parts.append(legend(x, name, colour))
        x += 7 * len(name) + 45
    width = (WIDTH - PANEL_LEFT) // len(panels) - PANEL_GAP
    for number, (name, series) in enumerate(panels.items()):
        left = PANEL_LEFT + number * (width + PANEL_GAP)
        parts += [f'<path d="M{left} {y_of(tick)}h{width}" stroke="{TEXT}" stroke-opacity="0.3"/>' for tick in ticks]
        parts += latency_panel(name, series, left, width, y_of)
    for number, (name, style) in enumerate(PERCENTILES.items()):
        x, y = WIDTH // 2 - 105 + number * 110, PANEL_BOTTOM + 58
        parts.append(f'<path d="M{x} {y - 4}h24" stroke="{TEXT}"{style}/>' + text(x + 30, y, name))
    return document(title, PANEL_BOTTOM + 68, parts)
