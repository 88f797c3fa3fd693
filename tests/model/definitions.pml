/*
 * Changes of libraries and cluster-wide settings that change nothing at the shard that gets them
 * (docs/internals/shards.md, "Between shards"). scripts/dev/model.sh checks it.
 *
 * There are three shards, and one setting. A step is one committed entry. A shard
 * that is down or cut off is one that takes no step, and a restart or a failover makes it forget
 * what it has heard.
 *
 * This switch takes one rule out of the design:
 *   ANSWER_UNSETTLED  a shard answers OK whenever it has the value itself
 */

#define VERSION_MAX 4


typedef Shard {
  /* In the log. */
  byte version;
  bool settled = true;
  /* In memory: the versions that the others have told it of. */
  byte heard[3]
};
Shard shard[3];

/* What must never happen. */
bool ok_while_a_shard_lacks_the_change;
/* What must be possible. */
bool ok_without_shard_1;

#ifndef NEVER
#define NEVER ok_while_a_shard_lacks_the_change
#endif

#define me shard[n]
#define all_have(v) (shard[0].version >= v && shard[1].version >= v && shard[2].version >= v)
#define has_heard(other) (other == n || me.heard[other] >= me.version)

inline gossip_from(other) {
  me.heard[other] = shard[other].version;
  if
  :: shard[other].version > me.version ->
    me.version = shard[other].version;
    me.settled = shard[other].settled
  :: true
  fi
}

active [3] proctype Steps() {
  byte n = _pid;
end:
  do
  :: atomic { /* Shard 1 executes a change. Its client may get UNKNOWN. */
      n == 0 && me.version < VERSION_MAX ->
      me.version++;
      me.settled = false
    }
  :: atomic { gossip_from((n + 1) % 3) }
  :: atomic { gossip_from((n + 2) % 3) }
  :: atomic { has_heard(0) && has_heard(1) && has_heard(2) -> me.settled = true }
  :: atomic { me.heard[0] = 0; me.heard[1] = 0; me.heard[2] = 0 }
  :: atomic { /* A client sets the value that this shard has, and gets OK from it. */
#ifndef ANSWER_UNSETTLED
      me.settled ->
#endif
      ok_while_a_shard_lacks_the_change = !all_have(me.version);
      ok_without_shard_1 = n != 0 && me.version != 0 && me.heard[0] == 0
    }
  od
}

active proctype Invariant() {
end:
  atomic { NEVER -> assert(false) }
}
