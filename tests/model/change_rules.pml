/*
 * The rule of a change stream while slots move (docs/internals/change-streams.md).
 * scripts/dev/model.sh checks it.
 *
 * There are two shards, two movers, two slots, and one stream, whose name is in slot 0. A step is
 * one committed entry. Keys are not modelled: the stream moves like any other key. A set of slots
 * is a bit mask. An abort is a FENCE, so a mover that dies after its first step stands for one.
 *
 * Each of these switches takes one rule out of the design:
 *   SET_ON_FOREIGN_SLOTS   a shard accepts a rule although it owns only a part of the range
 *   IMPORT_DROPS_RULE      the target does not store the rule that IMPORT carries
 *   HANDOFF_IGNORES_RULE   the source does not compare its rule with the one that HANDOFF carries
 *   HANDOFF_SPLITS_RANGE   the source hands off a part of a rule's range
 *   HANDOFF_IGNORES_EPOCH  the source hands off slots after an abort
 *   KEEP_FOREIGN_RULE      a shard keeps a rule whose range it neither owns nor imports
 */

/* Enough for a move there and back, or for two aborts and a move. */
#define EPOCH_MAX 4

/* A rule is represented by its range. */
#define NONE 0
#define NARROW 1
#define WIDE 3

typedef Shard {
  byte epoch[2]; /* by slot */
  byte owned;
  byte importing;
  byte import_epoch;
  byte rule
};
Shard shard[2];
byte acknowledged; /* the rule as the operator has last set it */

#define within(part, all) (((part) & ~(all)) == 0)
#define has(slots, slot) (((slots) >> slot) & 1)
#define at_epoch(s, slots, e) \
  ((!has(slots, 0) || s.epoch[0] == e) && (!has(slots, 1) || s.epoch[1] == e))
#define splits(slots, range) ((range & slots) != 0 && !within(range, slots))
#define moving(slots, range) (within(range, slots) -> range : NONE)

/* What must never happen. */
#define is_wrong(s) (((s.rule | acknowledged) & s.owned) != 0 && s.rule != acknowledged)
#define serves_with_wrong_rule (is_wrong(shard[0]) || is_wrong(shard[1]))
#define range_is_split (splits(shard[0].owned, acknowledged) || splits(shard[1].owned, acknowledged))
/* What must be possible. */
bool rule_moves_back;

#ifndef NEVER
#define NEVER (serves_with_wrong_rule || range_is_split)
#endif

#define me shard[n]
#define other shard[1 - n]

inline drop_foreign_rule() {
#ifdef KEEP_FOREIGN_RULE
  skip
#else
  me.rule = moving(me.owned | me.importing, me.rule)
#endif
}

inline learn(slot) {
  if
  :: other.epoch[slot] > me.epoch[slot] ->
    me.epoch[slot] = other.epoch[slot];
    me.owned = me.owned | (~other.owned & (1 << slot))
  :: else
  fi
}

inline set_rule(range) {
#ifdef SET_ON_FOREIGN_SLOTS
  has(me.owned, 0);
#else
  has(me.owned, 0) && within(range, me.owned);
#endif
  me.rule = range;
  acknowledged = range
}

proctype Leader(bit n) {
end:
  do
  :: d_step { set_rule(NONE) }
  :: d_step { set_rule(NARROW) }
  :: d_step { set_rule(WIDE) }
  :: d_step { /* Gossip, or LEARN. A higher epoch ends an import. */
      learn(0);
      learn(1);
      if
      :: !at_epoch(me, me.importing, me.import_epoch) -> me.importing = 0; me.import_epoch = 0
      :: else
      fi;
      drop_foreign_rule()
    }
  od
}

#define newest_epoch \
  (slots == 1 || (slots == 3 && me.epoch[0] > me.epoch[1]) -> me.epoch[0] : me.epoch[1])

inline raise_epoch() {
  fenced = newest_epoch + 1;
  me.epoch[0] = (has(slots, 0) -> fenced : me.epoch[0]);
  me.epoch[1] = (has(slots, 1) -> fenced : me.epoch[1])
}

inline forget_move() { next = fence; n = 0; slots = 0; fenced = 0; carried = NONE }

mtype = { fence, read, import, handoff };

proctype Mover() {
  mtype next = fence;
  bit n; /* the source */
  byte slots, fenced, carried;
end:
  do
  :: atomic {
      next == fence;
      if :: n = 0 :: n = 1 fi;
      if :: slots = 1 :: slots = 2 :: slots = 3 fi;
      if
      :: within(slots, me.owned) && newest_epoch + 2 <= EPOCH_MAX -> raise_epoch(); next = read
      :: else -> forget_move()
      fi
    }
  :: d_step { next == read && !splits(slots, me.rule) -> carried = moving(slots, me.rule); next = import }
  :: d_step { next == read -> next = import } /* A mover of release 1.0 passes no rules. */
  :: d_step {
      next == import && at_epoch(other, slots, fenced) && (slots & other.owned) == 0 && other.importing == 0;
      other.importing = slots;
      other.import_epoch = fenced;
#ifndef IMPORT_DROPS_RULE
      other.rule = (carried != NONE -> carried : other.rule);
#endif
      next = handoff
    }
  :: d_step {
      (next == handoff &&
#ifndef HANDOFF_IGNORES_EPOCH
       at_epoch(me, slots, fenced) &&
#endif
#ifndef HANDOFF_SPLITS_RANGE
       !splits(slots, me.rule) &&
#endif
#ifndef HANDOFF_IGNORES_RULE
       carried == moving(slots, me.rule) &&
#endif
       within(slots, me.owned));
      raise_epoch();
      me.owned = me.owned & ~slots;
      drop_foreign_rule();
      rule_moves_back = n == 1 && carried != NONE;
      forget_move()
    }
  :: d_step { next != fence -> forget_move() } /* It dies, or begins again. */
  od
}

init {
  atomic { shard[0].owned = 3; run Leader(0); run Leader(1); run Mover(); run Mover() }
end:
  atomic { NEVER -> assert(false) }
}
