"""Judges the records of a soak test: a list of samples, followed by {"failures": [...]} if the run has ended.

A sample has `gauges`, which must level off, `counters`, which must keep advancing, and the `outcomes` of each workload."""

from tests.harness.wire import DEFINITE
from tests.soak.workloads import CACHE_BYTES_PER_ROUND

MIB = 1 << 20
WARM_UP_SHARE = 0.25
WINDOWS = 5
# Memory rises until the log's memtable of 32 MiB is flushed. In a shorter window, that would look like a leak.
WINDOW_BYTES_MIN = 40 * MIB
# The growth that counts as noise, by the name of a gauge without its owner.
TOLERANCES = {"heap MiB": 3, "resident MiB": 12, "disk MiB": 16, "archive MiB": 48, "files": 6, "descriptors": 3, "threads": 1}
# A failover or a stall can cause all of these.
EXPECTED_OUTCOMES = {"ok", "no effect", "disconnected", "UNKNOWN", "UNBLOCKED", "BUSY", *DEFINITE}
# A stall can let a key expire or a blocking command time out, but only rarely.
WRONG_REPLY_SHARE_MAX = 0.01
EXIT_CODES = {"PASS": 0, "FAIL": 1, "INCONCLUSIVE": 3}


def windows_of(series):
    series = series[int(len(series) * WARM_UP_SHARE) :]
    return [series[len(series) * i // WINDOWS : len(series) * (i + 1) // WINDOWS] for i in range(WINDOWS)]


def envelopes(series):
    """The 10th and the 90th percentile of each window: the troughs and peaks of a sawtooth, without rare spikes."""
    return [[sorted(window)[int(len(window) * share)] for window in windows_of(series)] for share in (0.1, 0.9)]


def keeps_growing(series, tolerance):
    """A single step is not a leak, and neither is growth that has ended by the middle window."""
    for levels in envelopes(series):
        # A step in the middle of a window raises that window only in part, so it spans two differences.
        largest_step = max(levels[i] - min(levels[max(0, i - 2) : i + 1]) for i in range(WINDOWS))
        if levels[-1] - levels[0] - largest_step > tolerance and levels[-1] - levels[WINDOWS // 2] > tolerance / 2:
            return True
    return False


def rose_late(series, tolerance):
    """Only a longer run can tell a late step from the beginning of a leak."""
    troughs, peaks = envelopes(series)
    last_window = windows_of(series)[-1]
    final_trough = min(last_window[-len(last_window) // 4 :])
    peaks_rose_twice = min(peaks[-2] - max(peaks[:-2]), peaks[-1] - peaks[-2]) > tolerance
    return troughs[-1] - max(troughs[:-2]) > tolerance or final_trough - max(peaks[:-1]) > tolerance or peaks_rose_twice


def rounds(window, workload):
    """Returns the successful rounds and all rounds."""
    first, last = (sample["outcomes"][workload] for sample in (window[0], window[-1]))
    return last.get("ok", 0) - first.get("ok", 0), sum(last.values()) - sum(first.values())


def unexpected_errors(sample):
    for workload, outcomes in sample["outcomes"].items():
        for code in outcomes.keys() - EXPECTED_OUTCOMES:
            yield f"{workload}: {code} in {outcomes[code]} of its rounds"


def wrong_replies(sample):
    for workload, outcomes in sample["outcomes"].items():
        if (wrong := outcomes.get("no effect", 0)) > WRONG_REPLY_SHARE_MAX * sum(outcomes.values()):
            yield f"{workload} got a wrong reply in {wrong} of its rounds"


def missing_work(windows):
    """An idle server leaks nothing, so everything must have happened in every window."""
    for number, window in enumerate(windows, 1):
        for name, value in window[-1]["counters"].items():
            if value <= window[0]["counters"][name]:
                yield f"window {number}: '{name}' did not advance"
        for workload in window[-1]["outcomes"]:
            successful, attempted = rounds(window, workload)
            if successful <= attempted / 2:
                yield f"window {number}: {workload} succeeded in only {successful} of {attempted} rounds"
        if sum(sample["leader"] == 1 for sample in window) < len(window) / 3:
            yield f"window {number}: n1 was the leader for less than a third of the time"


def gauges_of(samples):
    return {name: [sample["gauges"][name] for sample in samples] for name in samples[0]["gauges"]}


def gauges_where(condition, samples):
    return [name for name, series in gauges_of(samples).items() if condition(series, TOLERANCES[name.split(" ", 1)[1]])]


def summary(samples):
    yield f"10th and 90th percentiles in {WINDOWS} windows after the warm-up:"
    for name, series in gauges_of(samples).items():
        yield f"  {name:22}" + "".join(f"{low:9.4g} -{high:6.4g}" for low, high in zip(*envelopes(series)))
    yield f"Totals after {samples[-1]['seconds'] / 60:.0f} minutes:"
    for name, value in (samples[-1]["counters"] | samples[-1]["outcomes"]).items():
        yield f"  {name:26} {value}"


def judge(records):
    """Returns a key of EXIT_CODES, and the lines that explain it."""
    samples = [record for record in records if "gauges" in record]
    ended = len(samples) < len(records)
    failures = list(records[-1]["failures"]) if ended else []
    doubts = [] if ended else ["the run has not reached its end"]
    windows, lines = windows_of(samples), []
    if all(windows):
        lines += summary(samples)
        failures += unexpected_errors(samples[-1])
    if all(windows) and rounds(sum(windows, []), "cache")[0] * CACHE_BYTES_PER_ROUND >= WINDOWS * WINDOW_BYTES_MIN:
        failures += missing_work(windows)
        failures += wrong_replies(samples[-1])
        failures += [f"'{name}' keeps growing" for name in gauges_where(keeps_growing, samples)]
        doubts += [f"'{name}' rose late in the run" for name in gauges_where(rose_late, samples)]
    else:
        doubts.append("too little data was written to judge growth: raise --minutes or --speed")
    return "FAIL" if failures else "INCONCLUSIVE" if doubts else "PASS", lines + doubts + failures
