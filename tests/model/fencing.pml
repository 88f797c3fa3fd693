/*
 * When a Raft group stops serving because it is outdated (docs/internals/shard-recovery.md).
 * scripts/dev/model.sh checks it. identity.pml has the replacement of a shard.
 *
 * Two shards move one slot back and forth. Their link may be missing from the start, one message
 * may arrive arbitrarily late, and a deposed leader with an old state may receive messages. One
 * disaster happens: shard B is reverted to a copy of its disks, or the cluster is restored as a
 * second cluster while its shards keep running. The copy may hold elections, and B may later return
 * to its current disks. The restored cluster may restart before it has contact. If its backup
 * predates B, it learns of B from an answer of A, which may be lost.
 *
 * Each of these switches takes one rule out of the design:
 *   HANDOFF_WITHOUT_LINK  a shard hands a slot off to a shard that does not hear it
 *   IGNORE_CLAIMS         a shard ignores that another one has received its slot
 *   ACCEPT_ANY_SLOT       a shard takes a slot that it has not imported
 *   IGNORE_POSITIONS      a shard ignores that another one has seen a longer log
 *   IGNORE_RIVALS         messages from another cluster are dropped
 *   ANY_CLAIM             a claim counts even if it is older than the shard's own
 *   CLAIM_BY_EPOCH        a higher epoch makes a claim count, even without a later handoff
 *   JUDGE_WITHOUT_ROUND   a leader acts on evidence without confirming that it still leads
 *   ALWAYS_SUPERSEDE      every restored cluster stops its predecessor
 *   REPORT_UNCHECKED      a leader reports its term before it has heard what the other shard knows
 *   FORGET_PREDECESSOR    the addresses of the predecessor are kept only in memory
 *   SILENT_WHEN_STOPPED   a shard that has stopped serving does not answer the restored cluster
 */

#define A 0
#define B 1
#define FENCES_MAX 4

typedef Record {
  bit owner;
  byte epoch;
  byte handoff;  /* the time of the last handoff */
  byte import;   /* the epoch of its import; 0: none */
  bit written;   /* B: the length of its log */
  bit seen       /* A, only in memory: the length that B has reported */
};

Record shard[2];
Record old; /* an earlier state of `old_of`: a late message, a deposed leader, or a copy of the disks */
bit old_of;
bool stopped[2];
bool linked, reverted;
/* B has raised its epoch since the revert. Two owners may then only be reported, not resolved. */
bool has_diverged;
byte fences, handoffs;
bool restored, supersedes, reported, knows_predecessor, knows_b;
/* The copy of B has heard A, and found no evidence. If so, it has become the shard. */
bool copy_is_checked;
/* A has recorded a position or revision of the copy, which is later than any of the current disks. */
bool copy_is_recorded;

#define serves(g) (!stopped[g] && shard[g].owner == g)
#ifdef SILENT_WHEN_STOPPED
#define answers(g) (!stopped[g])
#else
#define answers(g) true
#endif

/* What must never happen. */
#define slot_is_stranded (!linked && !reverted && shard[A].owner == B && shard[B].owner == A)
#define healthy_shard_stops (!supersedes && (stopped[A] || (stopped[B] && !reverted)))
bool two_owners_after_contact;
bool serves_without_keys;
bool lost_write_is_ignored;
bool rival_is_ignored;
#define newer_shard_is_never_found (restored && !knows_b && serves(B) && !answers(A))
#define current_disks_are_rejected (copy_is_recorded && !copy_is_checked)
/* What must be possible. */
#define slot_has_returned (serves(A) && handoffs == 2)

#ifndef NEVER
#define NEVER (slot_is_stranded || healthy_shard_stops || two_owners_after_contact || \
               serves_without_keys || lost_write_is_ignored || rival_is_ignored || current_disks_are_rejected || \
               newer_shard_is_never_found)
#endif

/* evidence_of_revert() and LeaderPosition::includes(). */
#if defined(IGNORE_CLAIMS)
#define is_later(news, own) false
#elif defined(ANY_CLAIM)
#define is_later(news, own) true
#elif defined(CLAIM_BY_EPOCH)
#define is_later(news, own) (news.epoch > own.epoch)
#else
#define is_later(news, own) (news.epoch > own.epoch && news.handoff > own.handoff)
#endif
#define gains(g, own, news) (own.owner != g && news.owner == g && news.epoch > own.epoch)
#ifdef ACCEPT_ANY_SLOT
#define lacks_import(own) false
#else
#define lacks_import(own) (own.import == 0)
#endif
#ifdef IGNORE_POSITIONS
#define lacks_entries(own, news) false
#else
#define lacks_entries(own, news) (news.seen > own.written)
#endif
#define is_outdated(g, own, news) ((own.owner == g && news.owner != g && is_later(news, own)) || \
                                   (gains(g, own, news) && lacks_import(own)) || lacks_entries(own, news))

inline copy_slot(to, from) {
  to.owner = from.owner;
  to.epoch = from.epoch;
  to.handoff = from.handoff
}

inline copy(to, from) {
  copy_slot(to, from);
  to.import = from.import;
  to.written = from.written;
  to.seen = from.seen
}

inline receive(g, news) {
  if
  :: is_outdated(g, shard[g], news) -> stopped[g] = true
  :: else ->
    copy_is_checked = copy_is_checked || (g == B && reverted);
    lost_write_is_ignored = news.seen > shard[g].written;
    serves_without_keys = gains(g, shard[g], news) && shard[g].import == 0;
    shard[g].seen = shard[g].seen | news.written;
    if
    :: shard[g].owner != g && news.epoch > shard[g].epoch -> copy_slot(shard[g], news); shard[g].import = 0
    :: else
    fi
  fi
}

#ifdef HANDOFF_WITHOUT_LINK
#define is_heard true
#else
#define is_heard linked
#endif

/* Gossip::has_passed_revert_check(). */
#ifdef REPORT_UNCHECKED
#define may_report true
#else
#define may_report copy_is_checked
#endif

active [2] proctype Shard() {
  bit g = _pid, other = 1 - _pid;
end:
  do
  /* --- gossip: current, late, or to a deposed leader, whose round never completes */
  :: linked = true
  :: atomic {
      linked && !stopped[g] && !stopped[other] ->
      receive(g, shard[other]);
      two_owners_after_contact = g == B && serves(A) && serves(B) && !has_diverged
    }
  :: atomic { linked && !stopped[g] && old_of == other -> receive(g, old) }
#ifdef JUDGE_WITHOUT_ROUND
  :: atomic { linked && old_of == g && is_outdated(g, old, shard[other]) -> stopped[g] = true }
#endif
  :: atomic { copy(old, shard[g]); old_of = g }
  :: shard[g].seen = 0 /* a failover */
  :: atomic { g == B && !reverted -> shard[B].written = 1 }

  /* --- the mover: FENCE; LEARN and IMPORT; HANDOFF, which needs recent contact */
  :: atomic { serves(g) && fences < FENCES_MAX -> fences++; shard[g].epoch++; has_diverged = has_diverged || (reverted && g == B) }
  :: atomic {
      serves(g) && shard[other].owner == g && shard[g].epoch > shard[other].epoch ->
      copy_slot(shard[other], shard[g]);
      shard[other].import = shard[g].epoch
    }
  :: atomic {
      serves(g) && shard[g].epoch != 0 && shard[other].import == shard[g].epoch && is_heard ->
      handoffs++;
      shard[g].owner = other;
      shard[g].epoch++;
      shard[g].handoff = handoffs
    }

  /* --- the disasters */
  :: atomic { g == B && old_of == B && !reverted && !restored -> reverted = true; copy(shard[B], old) }
  :: atomic { g == B && reverted && linked && !stopped[B] && may_report -> copy_is_recorded = true }
#ifdef FORGET_PREDECESSOR
  :: knows_predecessor = false /* a restart */
#endif
  :: atomic { !reverted && !restored -> restored = true; knows_predecessor = true; if :: supersedes = true :: skip fi }
  :: atomic { restored && answers(A) -> knows_b = true }
  :: atomic { /* contact with the restored cluster, which serves the slot, too */
      restored && !stopped[g] && (g == A || knows_b) ->
#if defined(ALWAYS_SUPERSEDE)
      stopped[g] = true;
#elif !defined(IGNORE_RIVALS)
      stopped[g] = supersedes && knows_predecessor;
      reported = knows_predecessor;
#endif
      rival_is_ignored = serves(g) && (supersedes || !reported)
    }
  od
}

active proctype Invariant() {
end:
  atomic { NEVER -> assert(false) }
}
