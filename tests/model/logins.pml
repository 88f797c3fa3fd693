/*
 * Logins and shared users (docs/internals/shards.md, "Logins"). scripts/dev/model.sh checks it.
 *
 * A shard is one process, and a step is one committed entry or one turn: Raft is not modelled. The
 * users are one password, which never gets an earlier value. Shard 2 has at most one client. It
 * either serves from the start, or is a cluster with a password of its own until it joins.
 *
 * A message stays in its variable until a later one replaces it. So it may be late or lost, which
 * is all that a shard sees when it is cut off. Gossip may deliver any earlier state of shard 1,
 * which stands for further shards that pass it on.
 *
 * Each of these switches takes one rule out of the design:
 *   CONFIRM_LOCALLY       a round of the client's own shard confirms a login
 *   FORWARD_UNCONFIRMED   a login changes shared state before it is confirmed
 *   KEEP_LOGINS_AT_JOIN   a shard that joins keeps the confirmations from before
 *   ANSWER_WITHOUT_ROUND  a deposed leader of shard 1 tells its version
 *   TAKE_ANY_ANSWER       an answer also counts for a later question
 *   TRUST_LEFT_SHARD      shard 1 executes the changes of a shard that has left
 */

#define VERSION_MAX 4
#define LOGINS_MAX 3
#define OWN_PASSWORD 0

mtype = { single, joining, serving, left, closed, unconfirmed, confirmed };

typedef Shard {
  /* In the log. */
  mtype phase = serving;
  byte version = 1;
  byte password = 1;
  /* In memory. */
  mtype client = closed;
  byte credentials;
  byte question; /* the number of the login, which no other login has had */
  byte required; /* the version that shard 1 has answered; 0: none */
  /* In the network. */
  byte asked;
  byte answered;
  byte answered_version;
  bool forwarded;
  /* Only for the invariants: shard 1 did not have these credentials at the time of the login. */
  bool revoked;
  bool forwarded_by_revoked
};

Shard shard[3];
byte password_at[VERSION_MAX + 1]; /* by version */
bool known_left[3];                /* in the topology of shard 1 */
byte logins;

/* What must never happen. */
bool revoked_login_changes_users;
bool revoked_login_survives_catching_up;
bool left_shard_changes_users;
/* What must be possible, or the model would be safe because it does nothing. */
bool confirmed_login_changes_users;
bool confirmed_login_survives_new_password;

#ifndef NEVER
#define NEVER (revoked_login_changes_users || revoked_login_survives_catching_up || left_shard_changes_users)
#endif

#define me shard[n]
#define first shard[1]

inline close() {
  me.client = closed;
  me.credentials = 0;
  me.question = 0;
  me.required = 0;
  me.revoked = false
}

inline commit_change(new_password) {
  first.password = new_password;
  first.version++;
  password_at[first.version] = first.password
}

/* Sets `v` to any version from 1 to `newest`. */
inline any_version(newest) {
  v = newest;
  do
  :: v > 1 -> v--
  :: break
  od
}

inline adopt() {
  any_version(first.version);
  if
  :: v > me.version ->
    me.version = v;
    me.password = password_at[v];
    me.phase = (me.phase == joining -> serving : me.phase);
    if
    :: me.client == unconfirmed && me.credentials != me.password -> close()
    :: else
    fi;
    revoked_login_survives_catching_up = me.revoked && v == first.version;
    confirmed_login_survives_new_password = me.client == confirmed && me.credentials != me.password
  :: else
  fi;
  v = 0
}

/* The steps of shard n, and those of shard 1 that concern it. */
proctype Other(byte n) {
  byte v;
end:
  do
  :: atomic { /* A login needs no other shard. */
      me.client == closed && logins < LOGINS_MAX ->
      logins++;
      me.client = unconfirmed;
      me.question = logins;
      me.credentials = me.password;
      me.revoked = me.password != first.password
    }
  :: atomic { me.client != closed -> close() } /* The client leaves, or the shard crashes and starts. */

  :: atomic { me.client == unconfirmed && me.phase == single -> me.client = confirmed }
#ifdef CONFIRM_LOCALLY
  :: atomic { me.client == unconfirmed -> me.client = confirmed }
#else
  :: atomic { me.client == unconfirmed && me.phase != single -> me.asked = me.question }
  :: atomic {
      me.asked != 0 ->
      me.answered = me.asked;
      me.asked = 0;
#ifdef ANSWER_WITHOUT_ROUND
      any_version(first.version);
      me.answered_version = v;
      v = 0
#else
      me.answered_version = first.version
#endif
    }
  :: atomic {
      me.answered != 0 ->
      if
#ifdef TAKE_ANY_ANSWER
      :: me.client == unconfirmed -> me.required = me.answered_version
#else
      :: me.answered == me.question -> me.required = me.answered_version
#endif
      :: else
      fi;
      me.answered = 0;
      me.answered_version = 0
    }
  :: atomic {
      me.client == unconfirmed && me.required != 0 && me.version >= me.required ->
      me.client = confirmed
    }
#endif

  :: atomic {
#ifdef FORWARD_UNCONFIRMED
      me.client != closed && me.phase != single ->
#else
      me.client == confirmed && me.phase != single ->
#endif
      me.forwarded = true;
      me.forwarded_by_revoked = me.revoked
    }
  :: atomic {
      me.forwarded && first.version < VERSION_MAX ->
      if
#ifndef TRUST_LEFT_SHARD
      :: known_left[n]
#endif
      :: else ->
        commit_change(first.password);
        revoked_login_changes_users = me.forwarded_by_revoked;
        confirmed_login_changes_users = !me.forwarded_by_revoked;
        left_shard_changes_users = known_left[n]
      fi;
      me.forwarded = false;
      me.forwarded_by_revoked = false
    }

  :: atomic { me.phase != single && first.version > me.version -> adopt() }
  :: atomic {
      me.phase == single ->
      me.phase = joining;
#ifndef KEEP_LOGINS_AT_JOIN
      me.client = (me.client == confirmed -> unconfirmed : me.client)
#endif
    }
  :: atomic { me.phase == serving -> me.phase = left }
  :: atomic { me.phase == left -> known_left[n] = true }
  od
}

active proctype Invariant() {
end:
  atomic { NEVER -> assert(false) }
}

init {
  atomic {
    password_at[1] = 1;
    if
    :: skip
    :: shard[2].phase = single;
      shard[2].version = 0;
      shard[2].password = OWN_PASSWORD
    fi;
    run Other(2)
  }
end:
  do
  :: atomic { first.version < VERSION_MAX -> commit_change(first.password + 1) }
  od
}
