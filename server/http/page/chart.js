"use strict";

// Line charts of up to the last ten minutes. The pointer selects the same moment in all charts of the page.

const SPANS_S = [60, 120, 300, 600];
const HEIGHT = 136;
const TOP = 18; // leaves room for text above the lines
const BOTTOM = HEIGHT - 18; // leaves room for the times below them
const GAP_S = 3; // if there is no sample for longer than this, the line has a gap
const POINT_PX = 3; // samples that are closer than this are drawn as one point
const WORD_PX = 64; // the room for a number, a time or a name

const svg = (name, attributes, text) => {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  if (text !== undefined) element.textContent = text;
  return element;
};

// The next round number.
const roundUp = (value) => {
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 1.5, 2, 3, 4, 5, 6, 8, 10].map((digit) => digit * power).find((round) => round >= value * 0.999);
};

class Chart {
  // Each of the `series` has a name and a function that returns a sample's value, or null if it has none. The
  // first series is the most important one. A `bad` series is red, and is drawn only if it rises above 0.
  // The top of the scale is never below `least`.
  constructor(title, series, format, least) {
    Object.assign(this, { series, format, least });
    this.box = document.createElement("div");
    this.box.className = "chart";
    const head = document.createElement("header");
    const name = document.createElement("h2");
    name.textContent = title;
    this.value = document.createElement("output");
    head.append(name, this.value);
    this.drawing = svg("svg", { role: "img", "aria-label": title });
    this.box.append(head, this.drawing);
  }

  // Draws the time from `now - span` to `now`, in seconds. `moment` is the second under the pointer, or null.
  draw(samples, now, span, moment) {
    const width = this.drawing.clientWidth || 300;
    const x = (second) => ((second - now + span) / span) * width;
    const step = Math.ceil((POINT_PX * span) / width);
    const lines = this.series.map((one) => points(samples, one.of, step));
    const top = roundUp(Math.max(this.least, ...lines.flat().map((point) => point.most)));
    const y = (value) => BOTTOM - (value / top) * (BOTTOM - TOP);

    const parts = [top, top / 2, 0].map((value) => level(Math.round(y(value)) + 0.5, width));
    parts.push(svg("text", { x: 0, y: TOP - 6 }, this.format(top)));
    parts.push(...changes(samples, x, width));
    // The first series is drawn over the others.
    for (const [number, line] of [...lines.entries()].reverse()) {
      const { bad } = this.series[number];
      if (bad && line.every((point) => point.most === 0)) continue;
      const pieces = split(line, GAP_S + step);
      if (number === 0 && step > 1) parts.push(svg("path", { class: "range", d: pieces.map((piece) => range(piece, x, y)).join("") }));
      const kind = number === 0 ? "first" : bad ? "bad" : "";
      parts.push(svg("path", { class: `series ${kind}`, d: pieces.map((piece) => path(piece, x, y)).join("") }));
    }
    if (lines.every((line) => line.length === 0)) {
      parts.push(svg("text", { class: "empty", x: width / 2, y: y(top / 4), "text-anchor": "middle" }, "no data"));
    }
    const at = this.find(samples, moment);
    parts.push(...times(width, span, moment, x));
    if (moment !== null) {
      parts.push(svg("line", { class: "cross", x1: x(moment), x2: x(moment), y1: TOP, y2: BOTTOM }));
      const value = at && this.series[0].of(at);
      if (value !== null) parts.push(svg("circle", { class: "point", cx: x(moment), cy: y(value), r: 3 }));
    }
    this.drawing.replaceChildren(...parts);
    this.value.replaceChildren(...this.describe(at));
  }

  // The sample under the pointer, or the last one if there is no pointer. Null if there is no sample.
  find(samples, moment) {
    if (moment === null) return samples.at(-1) ?? null;
    const sample = samples.findLast((one) => one.second <= moment);
    return sample && moment - sample.second <= GAP_S ? sample : null;
  }

  describe(sample) {
    return this.series.map((one) => {
      const value = sample && one.of(sample);
      const label = document.createElement("span");
      label.textContent = value === null ? "–" : this.format(value);
      if (one.name) label.dataset.name = one.name;
      if (one.bad && value > 0) label.className = "bad";
      return label;
    });
  }
}

// Merges the samples of each `step` seconds into one point, with their mean, minimum and maximum.
const points = (samples, of, step) => {
  const made = [];
  for (const sample of samples) {
    const value = of(sample);
    if (value === null) continue;
    const slot = Math.floor(sample.second / step);
    if (made.at(-1)?.slot !== slot) made.push({ slot, second: 0, mean: 0, count: 0, least: value, most: value });
    const point = made.at(-1);
    point.count += 1;
    point.second += (sample.second - point.second) / point.count;
    point.mean += (value - point.mean) / point.count;
    point.least = Math.min(point.least, value);
    point.most = Math.max(point.most, value);
  }
  return made;
};

// Splits a line where nothing was measured for longer than `gap_s`.
const split = (line, gap_s) => {
  const pieces = [];
  for (const point of line) {
    const last = pieces.at(-1)?.at(-1);
    if (last && point.second - last.second <= gap_s) pieces.at(-1).push(point);
    else pieces.push([point]);
  }
  return pieces;
};

const corners = (piece, x, height) => piece.map((point) => `${x(point.second).toFixed(1)},${height(point).toFixed(1)}`).join("L");

// The short line at the end makes a single point visible.
const path = (piece, x, y) => `M${corners(piece, x, (point) => y(point.mean))}h.1`;

const range = (piece, x, y) => {
  const there = corners(piece, x, (point) => y(point.most));
  return `M${there}L${corners([...piece].reverse(), x, (point) => y(point.least))}z`;
};

const level = (y, width) => svg("line", { class: "grid", x1: 0, x2: width, y1: y, y2: y });

// A dotted line for each new leader. Where there is no room for all names, the later leader keeps its name.
const changes = (samples, x, width) => {
  const led = samples.filter((sample) => sample.leader !== 0);
  const starts = led.filter((sample, i) => i > 0 && sample.leader !== led[i - 1].leader);
  const parts = [];
  let taken = Infinity; // the middle of the leftmost name so far
  for (const { second, leader } of starts.reverse()) {
    const at = x(second);
    parts.push(svg("line", { class: "change", x1: at, x2: at, y1: TOP, y2: BOTTOM }));
    // The number of the scale is at the left edge.
    const middle = Math.min(width - WORD_PX / 2, Math.max(1.5 * WORD_PX, at));
    if (middle > taken - WORD_PX) continue;
    taken = middle;
    parts.push(svg("text", { x: middle, y: TOP - 6, "text-anchor": "middle" }, `n${leader} elected`));
  }
  return parts;
};

const times = (width, span, moment, x) => {
  const y = HEIGHT - 4;
  const at = moment === null ? null : x(moment);
  const parts = [];
  if (at === null || at > 1.5 * WORD_PX) parts.push(svg("text", { x: 0, y }, `${span / 60} min ago`));
  if (at === null || at < width - WORD_PX) parts.push(svg("text", { x: width, y, "text-anchor": "end" }, "now"));
  if (at !== null) {
    const middle = Math.min(width - WORD_PX / 2, Math.max(WORD_PX / 2, at));
    parts.push(svg("text", { class: "moment", x: middle, y, "text-anchor": "middle" }, clock(moment * 1000)));
  }
  return parts;
};
