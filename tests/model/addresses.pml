/*
 * When shard A accepts new addresses for shard B (docs/internals/shard-recovery.md).
 * scripts/dev/model.sh checks it. fencing.pml has the other evidence of a revert.
 *
 * A copy of B's disks starts at another address. The original may keep running, stop and restart.
 * If it stops for good and the copy is current, this is a legitimate change of addresses. A hears
 * the original while that runs, and remembers its position.
 *
 * Each of these switches takes one rule out of the design:
 *   ACCEPT_UNCHECKED    A logs an address before the sender has examined A's answer
 *   ACCEPT_SECOND       A accepts a sender although it still hears the listed address
 *   ANSWER_ONLY_LISTED  A sends only to the addresses that it has logged
 */

byte original, copy, seen; /* log positions; `seen` is the original's, as A knows it */
bool original_runs = true, original_was_silent;
bool copy_runs, copy_is_stale, copy_has_evidence, copy_hears, copy_is_listed;

/* What must never happen. */
#define stale_copy_is_listed (copy_is_listed && copy_is_stale)
#define running_original_is_displaced (copy_is_listed && !original_was_silent)
/* What must be possible. */
#define addresses_change (copy_is_listed && !original_runs)

#ifndef NEVER
#define NEVER (stale_copy_is_listed || running_original_is_displaced)
#endif

#ifdef ACCEPT_SECOND
#define is_admitted true
#else
#define is_admitted (!original_runs)
#endif
#ifdef ACCEPT_UNCHECKED
#define is_checked true
#else
#define is_checked (copy_hears && !copy_has_evidence)
#endif

active proctype Shards() {
end:
  do
  :: atomic { original_runs && original < 2 -> original++ }
  :: atomic { original_runs -> seen = original }
  :: atomic { original_runs = !original_runs; original_was_silent = original_was_silent || copy_runs }
  :: atomic { !copy_runs -> copy = original }
  :: atomic { !copy_runs -> copy_runs = true; copy_is_stale = copy < seen; original_was_silent = !original_runs }
#ifndef ANSWER_ONLY_LISTED
  /* A's answer: always the position, and the topology for an admitted sender */
  :: atomic { copy_runs -> copy_has_evidence = copy < seen; copy_hears = copy_hears || is_admitted }
#endif
  :: atomic { copy_runs && is_admitted && is_checked -> copy_is_listed = true }
  od
}

active proctype Invariant() {
end:
  atomic { NEVER -> assert(false) }
}
