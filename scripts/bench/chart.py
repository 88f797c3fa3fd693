"""Draws ratios as horizontal bars in SVG."""

from xml.sax.saxutils import escape

# An image can't know the theme of its page, so these colours are readable both on white and on black.
TEXT = "#747e89"
BARS = ("#2f81f7", "#d9822b", "#2da44e", "#a371f7")
WIDTH, LEFT, TOP = 730, 226, 62
UNIT = 225  # the length of a ratio of 1
RATIO_MAX = 2  # a longer bar is cut and gets a tip, so that it does not squeeze the others
BAR, GAP = 12, 10


def text(x, y, words, attributes=""):
    return f'<text x="{x:g}" y="{y:g}"{attributes}>{escape(words)}</text>'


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
    parts = [f"<title>{escape(title)}</title>", text(WIDTH / 2, 18, title, ' text-anchor="middle" font-weight="600"')]
    for number, (name, colour) in enumerate(zip(series, colours)):
        x = LEFT + number * min(UNIT, (WIDTH - LEFT) // len(series))
        parts.append(f'<path d="M{x} 33h11v11h-11z" fill="{colour}"/>' + text(x + 17, 43, name))
    for number, (name, ratios) in enumerate(rows.items()):
        y = TOP + number * row_height
        parts.append(text(LEFT - 10, y + len(series) * BAR / 2 + 4, name, ' text-anchor="end"'))
        parts += [bar(y + index * BAR, ratios[one], colours[index]) for index, one in enumerate(series)]
    parts.append(f'<path d="M{LEFT + UNIT} {TOP - 6}V{bottom}" stroke="{TEXT}" stroke-width="1.5"/>')
    for offset, words, anchor in ((-24, "← slower", "end"), (0, "1.0", "middle"), (24, "faster →", "start")):
        parts.append(text(LEFT + UNIT + offset, bottom + 16, words, f' text-anchor="{anchor}"'))
    size = f'width="{WIDTH}" height="{bottom + 26}" viewBox="0 0 {WIDTH} {bottom + 26}"'
    font = f'font-family="system-ui, sans-serif" font-size="13" fill="{TEXT}"'
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" role="img" {size} {font}>', *parts, "</svg>\n"])
