/*
 * Which Raft group stands for a shard (docs/internals/shards.md, "Identity"). scripts/dev/model.sh
 * checks it.
 *
 * A Raft group is one process, and a step is one committed entry: Raft is not modelled. There is
 * one slot. Shards 1 and 3 survive. Two groups with the same cluster id take turns as shard 2: it
 * is created with the others or added later, and is replaced, removed by force, or restored as a
 * copy while it runs. The operator and the mover may stop or stall at any step.
 *
 * A message has the sender's present state, and a group that is down or cut off is one whose
 * messages are not delivered. Late messages would make the search too long; the simulation in
 * tests/unit/server/shard has them.
 *
 * Each of these switches takes one rule out of the design:
 *   IDENTITY_BY_SHARD_ID  a group takes each entry with its cluster id for its own
 *   GUARD_IN_CLI            the shards grant a number although they still hear its holder
 *   TRUST_UNLISTED          the gossip of a group that is not listed counts
 *   TRUST_RELAYS            a shard takes a slot when anybody says that it was handed off
 *   TRUST_CLIENTS           a client can take a slot from a shard
 *   TRUST_OUTDATED_MAPS     a client can pass on the slot map of a replaced group
 *   HANDOFF_BY_NUMBER       a handoff names its target only by number
 *   PLAN_BEFORE_GRANT       the operator reads the slot maps before the grants are committed
 */

#define FIRST 0
#define THIRD 1
#define ORIGINAL 2
#define COPY 3
#define NOBODY 4
#define number(g) (g == FIRST -> 1 : (g == THIRD -> 3 : 2))

#define GRANTS_MAX 3
#define MOVES_MAX 2
#define EPOCH_STEP 8

typedef Topology {
  byte grant; /* of shard 2; 0: there is none */
  byte owner; /* of the slot */
  byte epoch
};

Topology map[4];   /* in the log of each group. A group of shard 2 has its own grant in it */
bool attached[4];  /* it has joined, and was neither restored nor told that it is replaced */
bool heard;        /* the survivors hear the present holder of the number 2 */

byte grants; /* how many were issued; each is unique */
byte moves;
bool has_forged;

/* The mover. */
byte source = NOBODY, target, move_epoch, target_grant;
/* The operator: the group that is to join, or NOBODY for a removal; and its plan. */
mtype = { idle, granting, planned };
mtype operator = idle;
byte candidate;
Topology plan;

#define superseded(g) (g >= ORIGINAL && (map[g].grant < map[FIRST].grant || map[g].grant < map[THIRD].grant))
#define serves(g) (attached[g] && map[g].owner == number(g))
#define counts(g) (serves(g) && !superseded(g) -> 1 : 0)

/* What must never happen. */
#define two_owners (counts(FIRST) + counts(THIRD) + counts(ORIGINAL) + counts(COPY) > 1)
bool replaced_group_serves_on;
bool running_shard_is_evicted;
bool slot_is_taken_from_its_owner;
bool handoff_to_group_without_keys;
/* What must be possible, or the model would be safe because it does nothing. */
#define copy_serves (counts(COPY) == 1)
#define replacement_is_undone (counts(ORIGINAL) == 1 && map[ORIGINAL].grant == 3)
#define slot_has_moved (counts(THIRD) == 1)

#ifndef NEVER
#define NEVER (two_owners || replaced_group_serves_on || running_shard_is_evicted || \
               slot_is_taken_from_its_owner || handoff_to_group_without_keys)
#endif

inline copy(to, from) {
  to.grant = from.grant;
  to.owner = from.owner;
  to.epoch = from.epoch
}

inline clear(topology) {
  topology.grant = 0;
  topology.owner = 0;
  topology.epoch = 0
}

inline merge_slot(to, from) {
  if
  :: from.epoch > to.epoch -> to.owner = from.owner; to.epoch = from.epoch
  :: else
  fi
}

/* ShardRecord::merged_with(). `sender` is a shard's number, or 0 for a client. */
inline learn_slot(g, news, sender) {
  if
  :: news.epoch <= map[g].epoch
#ifndef TRUST_CLIENTS
  :: news.epoch > map[g].epoch && map[g].owner == number(g)
#endif
#ifndef TRUST_RELAYS
  :: news.epoch > map[g].epoch && map[g].owner != number(g) && news.owner == number(g) && sender != map[g].owner
#endif
  :: else ->
    slot_is_taken_from_its_owner = serves(g) && !superseded(g) && news.owner != number(g);
    merge_slot(map[g], news)
  fi
}

/* Gossip::on_topology() and Gossip::write(). */
inline receive(g, news, from) {
  if
  :: g >= ORIGINAL && news.grant > map[g].grant ->
#ifdef IDENTITY_BY_SHARD_ID
    map[g].grant = news.grant;
#else
    attached[g] = false;
#endif
    replaced_group_serves_on = serves(g)
#ifndef TRUST_UNLISTED
  :: from >= ORIGINAL && news.grant != map[g].grant
#endif
  :: else ->
    map[g].grant = (g < ORIGINAL && news.grant > map[g].grant -> news.grant : map[g].grant);
    learn_slot(g, news, number(from))
  fi
}

inline any_group(g) {
  if
  :: g = FIRST
  :: g = THIRD
  :: g = ORIGINAL
  :: g = COPY
  fi
}

#ifdef HANDOFF_BY_NUMBER
#define target_is_listed true
#else
#define target_is_listed (target < ORIGINAL || map[source].grant == target_grant)
#endif

#ifdef TRUST_OUTDATED_MAPS
#define is_current(from, at) true
#else
#define is_current(from, at) (map[from].grant >= map[at].grant)
#endif

inline end_move() {
  source = NOBODY;
  target = 0;
  move_epoch = 0;
  target_grant = 0
}

/* plan_replacement(). */
inline make_plan() {
  if
  :: serves(FIRST) -> merge_slot(plan, map[FIRST])
  :: serves(THIRD) -> merge_slot(plan, map[THIRD])
  :: else ->
    merge_slot(plan, map[FIRST]);
    merge_slot(plan, map[THIRD]);
    merge_slot(plan, map[candidate])
  fi;
  plan.epoch = (plan.owner == 2 -> plan.epoch + plan.grant * EPOCH_STEP : plan.epoch)
}

inline end_operation() {
  operator = idle;
  candidate = 0;
  clear(plan)
}

/* Grants::obstacle(). A grant without a candidate removes a shard that has no slot. */
#ifdef GUARD_IN_CLI
#define unheard true
#else
#define unheard (!heard)
#endif
#define may_grant(g) (operator == granting && map[g].grant < plan.grant && unheard && \
                      (candidate != NOBODY || map[g].owner != 2))
#define granted (map[FIRST].grant == plan.grant && map[THIRD].grant == plan.grant)

inline commit_grant(g) {
  running_shard_is_evicted = heard;
  map[g].grant = plan.grant
}

active proctype World() {
  byte a, b;
  Topology forged;
  atomic { /* shards create, with or without shard 2 */
    if
    :: grants = 1; attached[ORIGINAL] = true; heard = true; map[FIRST].owner = 2
    :: map[FIRST].owner = 1
    fi;
    map[FIRST].grant = grants;
    map[FIRST].epoch = 1;
    copy(map[THIRD], map[FIRST]);
    copy(map[ORIGINAL], map[FIRST]);
    attached[FIRST] = true;
    attached[THIRD] = true
  }
end:
  do
  /* --- the network */
  :: atomic {
      any_group(a); any_group(b);
      if
      :: attached[a] && attached[b] && number(a) != number(b) -> receive(b, map[a], a)
      :: else
      fi;
      a = 0; b = 0
    }
  :: heard = false

  /* --- a client passes on any group's map, or forges one once */
  :: atomic {
      any_group(a); any_group(b);
      if
      :: attached[b] && is_current(a, b) -> learn_slot(b, map[a], 0)
      :: attached[b] && !has_forged && grants < 2 && moves == 0 ->
        has_forged = true;
        forged.owner = number(a);
        forged.epoch = map[b].epoch + 1;
        learn_slot(b, forged, 0);
        clear(forged)
      :: else
      fi;
      a = 0; b = 0
    }

  /* --- the mover: FENCE, LEARN and IMPORT; HANDOFF */
  :: atomic {
      source == NOBODY && moves < MOVES_MAX ->
      any_group(a); any_group(b);
      if
      :: serves(a) && attached[b] && number(a) != number(b) && map[b].owner != number(b) &&
         map[b].epoch <= map[a].epoch && is_current(a, b) ->
        moves++;
        map[a].epoch++;
        merge_slot(map[b], map[a]);
        source = a; target = b; move_epoch = map[a].epoch;
        target_grant = (b >= ORIGINAL -> map[b].grant : 0)
      :: else
      fi;
      a = 0; b = 0
    }
  :: atomic {
      source != NOBODY ->
      if
      :: serves(source) && map[source].epoch == move_epoch && target_is_listed ->
        handoff_to_group_without_keys = target >= ORIGINAL && map[source].grant != target_grant;
        map[source].owner = number(target);
        map[source].epoch++
      :: true
      fi;
      end_move()
    }

  /* --- a restore: the copy gets the data of the original, which may go on running */
  :: atomic { !attached[COPY] && operator == idle -> copy(map[COPY], map[ORIGINAL]) }

  /* --- the operator: shards add, replace, and remove --force */
  :: atomic {
      operator == idle && grants < GRANTS_MAX ->
      if
      :: !attached[ORIGINAL] -> candidate = ORIGINAL
      :: !attached[COPY] -> candidate = COPY
      :: candidate = NOBODY
      fi;
      grants++;
      plan.grant = grants;
#ifdef PLAN_BEFORE_GRANT
      if
      :: candidate != NOBODY -> make_plan()
      :: else
      fi;
#endif
      operator = granting
    }
  :: atomic { may_grant(FIRST) -> commit_grant(FIRST) }
  :: atomic { may_grant(THIRD) -> commit_grant(THIRD) }
  :: atomic {
      operator == granting && granted && candidate != NOBODY ->
#ifndef PLAN_BEFORE_GRANT
      make_plan();
#endif
      operator = planned
    }
  :: atomic { /* JOIN */
      operator == planned ->
      copy(map[candidate], plan);
      attached[candidate] = true;
      heard = true;
      end_operation()
    }
  :: atomic { operator != idle -> end_operation() }
  od
}

active proctype Invariant() {
end:
  atomic { NEVER -> assert(false) }
}
