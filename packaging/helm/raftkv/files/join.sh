# shellcheck shell=sh
# The join job: joins the shards into one cluster, and moves keys to the shards that have none.

# Sets lists of the leaders' addresses: $all, $new (to be added), and $recovered (from recovery.survivor).
# Sets $founds if all are empty or restored, and $unsharded if shard 1 has keys but waits for its first join.
# Sets $restored if a shard was restored, and $outdated to a shard that has stopped itself.
# Fails unless each shard answers.
survey() {
  all='' new='' recovered='' founds='' unsharded='' restored='' outdated=''
  for shard in $(seq "$SHARDS"); do
    use_shard "$shard"
    if ! pod="$(leader)" || ! info="$(info_of "$pod")"; then
      echo "Shard $shard has no leader yet, or rejected the login."
      return 1
    fi
    address="$pod.$PODS_DOMAIN:7001"
    all="$all $address"
    case "$shard $(echo "$info" | sed -n 's/^raft_shard_phase://p')" in
      "1 ") echo "$info" | grep -q ^db || founds=yes ;;
      "1 waiting") if echo "$info" | grep -q ^db; then unsharded="$address"; else founds=yes; fi ;;
      *" serving") export RAFTKV_NODES="$address" && unsharded='' ;;
      *" detached")
        if has_survivor; then recovered="$recovered $address"; else founds=yes; fi
        restored=yes
        if echo "$info" | grep -qx raft_shard_outdated:1; then outdated="$shard"; fi
        ;;
      *) new="$new $address" ;;
    esac
  done
  [ "$recovered" != "$all" ] || founds=yes
}

has_survivor() {
  for one in $(pods); do
    if in_list "$one" "$SURVIVOR"; then return; fi
  done
  return 1
}

# The command can fail after the shards have joined, if a predecessor keeps serving. Its addresses then stay in $unconfirmed.
# shellcheck disable=SC2086 # the flags are split into words
create_cluster() {
  case "$flags" in --supersede*--predecessor*) unconfirmed="$*" ;; esac
  raftkv-cli shards create $flags "$@" && unconfirmed=''
}

# shellcheck disable=SC2086 # the lists are split into words
join_shards() {
  survey || return
  flags=''
  if [ -n "$restored$unsharded$unconfirmed" ]; then
    [ "$SUPERSEDE" != true ] || flags=--supersede
    for name in $PREDECESSOR; do flags="$flags --predecessor $name"; done
  fi
  if [ -n "$founds" ] && [ -n "$outdated" ]; then
    echo "Shard $outdated was superseded, replaced or reverted, so this job will not make it serve again. Run 'raftkv-cli doctor'."
    return 1
  elif [ -n "$founds" ]; then
    create_cluster $all || return
  elif [ -n "$unsharded" ]; then
    create_cluster "$unsharded" || return
  elif [ -n "$unconfirmed" ]; then
    create_cluster $unconfirmed || return
  elif [ -n "$recovered" ]; then
    raftkv-cli shards replace $recovered --yes_i_accept_data_loss || return
  fi
  [ -n "$founds" ] || for address in $new; do raftkv-cli shards add "$address" || return; done
  listed="$(raftkv-cli shards --json)" || { echo "$listed" && return 1; }
  # Slots that an operator has placed by hand stay where they are, until a shard is added.
  if echo "$listed" | grep -qE '"slot_count": 0|"importing": "[0-9]'; then unbalanced=yes; fi
  [ -z "$unbalanced" ] || raftkv-cli shards rebalance --spool_dir /tmp || return
  raftkv-cli shards
}

unbalanced='' unconfirmed=''
# Pods may take long to start, and each step is safe to repeat.
until join_shards; do sleep 5; done
