"use strict";

// Asks the node for its status once a second, and shows it.

// Together less than 3 s, so that the page reports a silent node within that time.
const POLL_MS = 1000;
const TIMEOUT_MS = 1500;
const EVENTS_MAX = 200;
const EVENT_ROWS = 8; // until the reader asks for more

const $ = (id) => document.getElementById(id);

// --- words -----------------------------------------------------------------------------------

const count = (value) => Math.round(value).toLocaleString("en");

const duration = (us) => {
  if (us < 1000) return `${Math.round(us)} µs`;
  if (us < 1e6) return `${(us / 1000).toFixed(us < 10000 ? 1 : 0)} ms`;
  return `${(us / 1e6).toFixed(1)} s`;
};

const bytes = (value) => {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let unit = 0;
  for (; value >= 1024 && unit < units.length - 1; ++unit) value /= 1024;
  return `${value.toFixed(value < 10 && unit > 0 ? 1 : 0)} ${units[unit]}`;
};

const since = (seconds) => {
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 172800) return `${Math.floor(seconds / 3600)} h`;
  return `${Math.floor(seconds / 86400)} days`;
};

const clock = (ms) => new Date(ms).toLocaleTimeString("en-GB");

// The time, with the date unless that is today.
const date = (ms) => {
  const day = new Date(ms);
  if (day.toDateString() === new Date().toDateString()) return clock(ms);
  return `${day.toLocaleDateString("en-GB", { day: "numeric", month: "short" })}, ${clock(ms)}`;
};

// --- what is known ---------------------------------------------------------------------------

// A browser refuses to ask an address with a password in it, as this page's may be. It sends the password by itself.
const STATUS = new URL("api/status", location.href);
STATUS.username = STATUS.password = "";
STATUS.search = "no_prompt";

let status = null; // the last answer
let answered = Date.now(); // when it came
const pages = new Map(); // the URL of each node's page. Kept, because a node that was just started does not know them yet
let samples = [];
let events = []; // the newest first
let allEvents = false; // the reader has asked for the older ones
let moment = null; // the second under the pointer
let span = SPANS_S[0]; // how much of the past is shown

const measured = (value) => (value === 0 ? null : value);
const charts = [
  new Chart(
    "Commands per second",
    [
      { name: "", of: (s) => s.commands },
      { name: "errors", of: (s) => s.errors, bad: true },
    ],
    count,
    10,
  ),
  new Chart(
    "Request latency",
    [
      { name: "p99", of: (s) => measured(s.p99_us) },
      { name: "p50", of: (s) => measured(s.median_us) },
    ],
    duration,
    1000,
  ),
  new Chart("Fsync latency, slowest disk", [{ name: "p99", of: (s) => measured(s.sync_p99_us) }], duration, 1000),
  new Chart(
    "Lag in log entries, slowest follower",
    [{ name: "", of: (s) => (s.leader === 0 ? null : s.behind) }],
    count,
    10,
  ),
];

const percent = (value) => `${value.toFixed(value < 10 || (value > 99 && value < 100) ? 1 : 0)} %`;
const maxmemory = () => Math.min(...status.members.map((member) => member.memory_max_bytes || Infinity));
const hitRatio = (s) => (s.hits + s.misses === 0 ? null : (100 * s.hits) / (s.hits + s.misses));
const protectedShare = (s) => (s.leader === 0 ? null : Math.min(100, (100 * s.protected_bytes) / maxmemory()));

// These appear only with an eviction policy, and only once their condition holds for a sample.
const cacheCharts = new Map([
  [new Chart("Hit ratio", [{ name: "", of: hitRatio }], percent, 100), (s) => s.hits + s.misses > 0],
  [new Chart("Evictions per second", [{ name: "", of: (s) => s.evictions }], count, 10), (s) => s.evictions > 0],
  [
    new Chart("Idle time of evicted keys", [{ name: "mean", of: (s) => (s.evictions ? s.evicted_idle_s : null) }], (s) => since(Math.round(s)), 10),
    (s) => s.evictions > 0,
  ],
  [new Chart("Protected share of maxmemory", [{ name: "", of: protectedShare }], percent, 100), (s) => s.protected_bytes > 0],
]);
charts.push(...cacheCharts.keys());

const COLUMNS = [
  ...["second", "leader", "commands", "median_us", "p99_us", "sync_p99_us", "behind", "errors"],
  ...["hits", "misses", "evictions", "evicted_idle_s", "protected_bytes"],
];

const learn = (answer) => {
  status = answer;
  answered = Date.now();
  for (const member of answer.members) if (member.page) pages.set(member.id, member.page);
  // A sample with a later time was taken before the node's clock was set back.
  samples = samples.filter((sample) => sample.second <= answer.time_ms / 1000);
  const last = samples.at(-1)?.second ?? 0;
  for (const row of answer.samples) {
    if (row[0] > last) samples.push(Object.fromEntries(COLUMNS.map((name, i) => [name, row[i]])));
  }
  samples = samples.filter((sample) => sample.second > answer.time_ms / 1000 - SPANS_S.at(-1));
  const newest = events[0]?.time_us ?? 0;
  const news = answer.events.filter((event) => event.time_us > newest).reverse();
  events = [...news, ...events].slice(0, EVENTS_MAX);
  return news.length > 0;
};

// --- the page --------------------------------------------------------------------------------

const say = (severity, what, advice) => {
  // Screen readers read #spoken aloud when it changes. So it changes with the severity, not every second.
  if ($("band").dataset.severity !== severity) $("spoken").textContent = `${what} ${advice}`;
  $("band").dataset.severity = severity;
  $("findings").replaceChildren(); // they belong to the previous sentence
  for (const [id, words] of [["what", what], ["advice", advice]]) {
    $(id).textContent = words.replace(/(\d) (?=(s|ms|min|h)\b)/g, "$1\u00a0"); // a number and its unit stay together
  }
};

const element = (name, className, text) => {
  const made = document.createElement(name);
  made.className = className;
  made.textContent = text;
  return made;
};

const link = (address, text) => {
  const made = element("a", "", text);
  made.href = address;
  if (location.protocol === "https:") made.protocol = "https:";
  return made;
};

// The value is missing if the node has not reported it.
const cell = (name, value, format, className = "") => {
  const made = element("td", className, value === undefined || value === null ? "–" : format(value));
  made.dataset.name = name;
  return made;
};

const memoryCell = ({ memory_bytes, memory_max_bytes }) => {
  const made = cell("memory", memory_bytes, bytes, "memory");
  if (memory_bytes === undefined) return made;
  made.append(element("small", "", memory_max_bytes > 0 ? ` of ${bytes(memory_max_bytes)}` : ", no limit"));
  return made;
};

const memberRow = (member) => {
  const row = element("tr", member.answers ? "" : "silent", "");
  const name = element("td", "name", "");
  const label = `n${member.id}`;
  name.append(member.page && member.id !== status.self ? link(member.page, label) : label);
  const leads = member.id === status.leader;
  name.append(element("span", leads ? "role leads" : "role", leads ? "leader" : member.role));
  const address = element("td", "address", member.address);
  address.title = member.address;
  row.append(name, address);
  if (!member.answers) {
    const why = element("td", "trouble", `unresponsive for ${since(member.silent_s)}${member.error ? `: ${member.error}` : ""}`);
    why.colSpan = 8;
    row.append(why);
  } else {
    row.append(
      memoryCell(member),
      cell("keys", member.keys, count, "keys"),
      cell("clients", member.clients, count),
      cell("errors/s", member.errors, count, member.errors > 0 ? "bad" : ""),
      cell("lag", member.behind, count),
      cell("free disk", member.free_bytes, bytes),
      cell("uptime", member.uptime_s, since),
      cell("release", member.release, String),
    );
  }
  return row;
};

const shardRow = (shard) => {
  // Only a leader hears the other shards. Without one, nothing is known about them.
  const row = element("li", { true: "", false: "silent", null: "unknown" }[shard.answers], "");
  if (shard.severity) row.dataset.severity = shard.severity;
  const name = element("span", "name", `shard ${shard.number}`);
  if (shard.number === status.shard) name.append(element("span", "role leads", "shown here"));
  const slots = element("span", "slots", `${count(shard.slots)} slot${shard.slots === 1 ? "" : "s"} `);
  slots.append(element("small", "", shard.ranges.replaceAll(",", ", ")));
  slots.title = shard.ranges;
  const nodes = element("span", "nodes", "");
  if (shard.answers === false) nodes.append(element("span", "bad", `unresponsive for ${since(shard.silent_s)}`));
  for (const node of shard.nodes) {
    const state = { failed: " is down", loading: " is loading" }[node.health];
    const label = `n${node.id}${state ?? (node.id === shard.leader && shard.answers ? " (leader)" : "")}`;
    const made = node.page ? link(node.page, label) : element("span", "", label);
    if (state) made.classList.add("bad");
    made.title = node.address;
    nodes.append(made);
  }
  row.append(name, slots);
  if (shard.severity) {
    const limit = shard.memory_max_bytes > 0 ? ` of ${bytes(shard.memory_max_bytes)}` : "";
    const load = `${count(shard.keys)} key${shard.keys === 1 ? "" : "s"}, ${bytes(shard.memory_bytes)}${limit}, ${count(shard.commands)} commands/s`;
    row.append(element("span", "load", load));
  }
  row.append(nodes);
  if (shard.problem) row.append(element("small", "problem", shard.problem));
  return row;
};

// Events about slowness often repeat. One row shows the newest one, how many there were, and since when.
const grouped = (all) => {
  const groups = [];
  for (const event of all) {
    const last = groups.at(-1);
    const words = event.text.replace(/[\d.]+/g, "");
    if (event.kind === "slow" && last?.words === words) last.events.push(event);
    else groups.push({ words, events: [event] });
  }
  return groups.map((group) => group.events);
};

const eventRow = ([event, ...earlier]) => {
  const row = document.createElement("li");
  row.dataset.severity = event.severity;
  const time = element("time", "", date(event.time_us / 1000));
  time.dateTime = new Date(event.time_us / 1000).toISOString();
  const text = element("span", "", event.text);
  if (earlier.length > 0) {
    text.append(element("small", "", ` ${earlier.length + 1} times since ${date(earlier.at(-1).time_us / 1000)}`));
  }
  row.append(time, text);
  return row;
};

const showEvents = () => {
  const groups = grouped(events);
  const shown = allEvents ? groups : groups.slice(0, EVENT_ROWS);
  $("events").replaceChildren(...shown.map(eventRow));
  $("older").hidden = shown.length === groups.length;
  $("older").textContent = `Show ${groups.length - shown.length} more`;
};

const findingRow = (finding) => {
  const row = element("li", "", "");
  row.dataset.severity = finding.severity;
  const words = element("span", "", ` ${finding.advice}`);
  words.prepend(element("b", "", finding.what));
  row.append(words);
  return row;
};

// Warnings and errors stand below the first sentence. Notes need no action now, so they follow the charts.
const showFindings = ([first, ...others]) => {
  say(first.severity, first.what, first.advice);
  const notes = others.filter((finding) => finding.severity === "note");
  $("findings").replaceChildren(...others.filter((finding) => !notes.includes(finding)).map(findingRow));
  $("notes").replaceChildren(...notes.map(findingRow));
  $("notes-card").hidden = $("note-count").hidden = notes.length === 0;
  $("note-count").textContent = notes.length === 1 ? "1 note" : `${notes.length} notes`;
};

const drawCharts = () => {
  if (status === null) return;
  // The charts also move on while the node does not answer.
  const now = (status.time_ms + Date.now() - answered) / 1000;
  span = SPANS_S.find((one) => one >= now - samples[0]?.second) ?? SPANS_S.at(-1);
  for (const chart of charts) if (chart.box.isConnected) chart.draw(samples, now, span, moment);
};

const showCacheCharts = () => {
  const isCache = status.members.some((member) => (member.settings?.["maxmemory-policy"] ?? "noeviction") !== "noeviction");
  const shown = charts.filter((chart) => !cacheCharts.has(chart) || (isCache && samples.some(cacheCharts.get(chart))));
  const boxes = shown.map((chart) => chart.box);
  if (boxes.length !== $("charts").childElementCount || boxes.some((box) => !box.isConnected)) $("charts").replaceChildren(...boxes);
};

const show = (hasNews) => {
  showFindings(status.findings);
  const shard = status.shard ? `, shard ${status.shard}` : "";
  document.title = `${status.findings[0].severity === "good" ? "" : "⚠ "}RaftKV ${status.cluster_name}${shard} n${status.self}`;
  $("cluster").textContent = (status.cluster_name && `cluster ${status.cluster_name}`) + shard;
  $("cluster").title = status.shard_id;
  $("self").textContent = `reported by n${status.self} at ${clock(status.time_ms)}`;
  $("backup").textContent = status.backup_age_s === null ? "no backup yet" : `last backup ${since(status.backup_age_s)} ago`;
  if (status.backup_window_s !== undefined) $("backup").append(`, oldest restore point ${since(status.backup_window_s)} ago`);
  if (status.backup_gaps) $("backup").append(status.backup_gaps === 1 ? ", 1 gap" : `, ${status.backup_gaps} gaps`);
  $("backup").title = status.backup_verified_age_s === null ? "never verified" : `verified ${since(status.backup_verified_age_s)} ago`;
  $("shards-card").hidden = !status.shards?.length;
  $("shards").replaceChildren(...(status.shards ?? []).map(shardRow));
  // Silent nodes come first.
  const members = [...status.members].sort((a, b) => a.answers - b.answers || a.id - b.id);
  $("members").replaceChildren(...members.map(memberRow));
  if (hasNews) showEvents();
  showCacheCharts();
  drawCharts();
};

const showTimeout = () => {
  const silent = Math.round((Date.now() - answered) / 1000);
  const others = (status?.members ?? []).filter((member) => pages.has(member.id) && member.id !== status.self);
  say(
    "error",
    `${status ? `n${status.self}` : "The node"} has not responded for ${silent} s.`,
    others.length > 0 ? "Open another node's status page: " : "This page will update when the node responds.",
  );
  for (const member of others) $("advice").append(link(pages.get(member.id), `n${member.id}`), " ");
  drawCharts();
};

const showRefusal = (why) => {
  answered = Date.now();
  say("error", `${status ? `n${status.self}` : "The node"} denied access to this page: ${why}`, "Reload the page.");
  drawCharts();
};

const ask = async () => {
  STATUS.searchParams.set("since", samples.at(-1)?.second ?? 0);
  try {
    const response = await fetch(STATUS, { signal: AbortSignal.timeout(TIMEOUT_MS) });
    if (response.status === 403) {
      showRefusal(await response.text());
    } else if (response.ok) {
      show(learn(await response.json()));
    } else {
      throw new Error(response.statusText);
    }
  } catch {
    showTimeout();
  }
  setTimeout(ask, POLL_MS);
};

for (const chart of charts) {
  if (!cacheCharts.has(chart)) $("charts").append(chart.box);
  chart.drawing.addEventListener("pointermove", (pointer) => {
    if (status === null) return;
    const box = chart.drawing.getBoundingClientRect();
    const part = Math.min(1, Math.max(0, (pointer.clientX - box.left) / box.width));
    moment = status.time_ms / 1000 - span * (1 - part);
    drawCharts();
  });
  chart.drawing.addEventListener("pointerleave", () => {
    moment = null;
    drawCharts();
  });
}
$("older").addEventListener("click", () => {
  allEvents = true;
  showEvents();
});
addEventListener("resize", drawCharts);
ask();
