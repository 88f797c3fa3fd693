#!/usr/bin/env bash
# Checks the Promela models in tests/model with Spin. Each design must keep its invariants, and must break one
# when a switch takes a rule out of it.
#
#   scripts/dev/model.sh
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

case "${1:-}" in
  "") ;;
  -h | --help) usage; exit 0 ;;
  *) die "unknown argument '$1'; see --help" ;;
esac
"$ROOT/scripts/bootstrap.sh" model

work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cd "$work"

# check safe|reached MODEL [MACRO ...]: searches all states of the model for one in which its macro NEVER is true.
check() {
  local expected="$1" model="$ROOT/tests/model/$2.pml" found=incomplete
  local macros=("${@:3}")
  spin "${macros[@]/#/-D}" -a "$model"
  gcc -O1 -w -DSAFETY -o pan pan.c
  ./pan -m100000 >report
  if grep -q 'assertion violated' report; then
    found=reached
  elif grep -q 'errors: 0' report && ! grep -qE 'too small|not completed' report; then
    found=safe
  fi
  echo "${*:2}: $found, $(awk '/states, stored/ { print $1 }' report) states"
  [[ "$found" == "$expected" ]] && return
  if [[ "$found" == reached ]]; then spin "${macros[@]/#/-D}" -k "$2.pml.trail" -p "$model"; else cat report; fi
  die "expected: $expected"
}

check safe logins
check reached logins NEVER=confirmed_login_changes_users
check reached logins NEVER=confirmed_login_survives_new_password
check reached logins NEVER=revoked_login_changes_users CONFIRM_LOCALLY
check reached logins NEVER=revoked_login_changes_users FORWARD_UNCONFIRMED
check reached logins NEVER=revoked_login_changes_users ANSWER_WITHOUT_ROUND
check reached logins NEVER=revoked_login_changes_users TAKE_ANY_ANSWER
check reached logins NEVER=revoked_login_survives_catching_up KEEP_LOGINS_AT_JOIN
check reached logins NEVER=left_shard_changes_users TRUST_LEFT_SHARD

check safe definitions
check reached definitions NEVER=ok_without_shard_1
check reached definitions ANSWER_UNSETTLED

check safe change_rules
check reached change_rules NEVER=rule_moves_back
check reached change_rules NEVER=range_is_split SET_ON_FOREIGN_SLOTS
check reached change_rules NEVER=range_is_split HANDOFF_SPLITS_RANGE
check reached change_rules NEVER=serves_with_wrong_rule IMPORT_DROPS_RULE
check reached change_rules NEVER=serves_with_wrong_rule HANDOFF_IGNORES_RULE
check reached change_rules NEVER=serves_with_wrong_rule HANDOFF_IGNORES_EPOCH
check reached change_rules NEVER=serves_with_wrong_rule KEEP_FOREIGN_RULE

check safe identity
check reached identity NEVER=copy_serves
check reached identity NEVER=replacement_is_undone
check reached identity NEVER=slot_has_moved
check reached identity NEVER=replaced_group_serves_on IDENTITY_BY_SHARD_ID
check reached identity NEVER=running_shard_is_evicted GUARD_IN_CLI
check reached identity NEVER=two_owners TRUST_UNLISTED
check reached identity NEVER=two_owners TRUST_RELAYS
check reached identity NEVER=slot_is_taken_from_its_owner TRUST_CLIENTS
check reached identity NEVER=two_owners TRUST_OUTDATED_MAPS
check reached identity NEVER=handoff_to_group_without_keys HANDOFF_BY_NUMBER
check reached identity NEVER=two_owners PLAN_BEFORE_GRANT

check safe fencing
check reached fencing NEVER=slot_has_returned
check reached fencing NEVER=slot_is_stranded HANDOFF_WITHOUT_LINK
check reached fencing NEVER=two_owners_after_contact IGNORE_CLAIMS
check reached fencing NEVER=serves_without_keys ACCEPT_ANY_SLOT
check reached fencing NEVER=lost_write_is_ignored IGNORE_POSITIONS
check reached fencing NEVER=rival_is_ignored IGNORE_RIVALS
check reached fencing NEVER=healthy_shard_stops ANY_CLAIM
check reached fencing NEVER=healthy_shard_stops CLAIM_BY_EPOCH
check reached fencing NEVER=healthy_shard_stops JUDGE_WITHOUT_ROUND
check reached fencing NEVER=healthy_shard_stops ALWAYS_SUPERSEDE
check reached fencing NEVER=current_disks_are_rejected REPORT_UNCHECKED
check reached fencing NEVER=rival_is_ignored FORGET_PREDECESSOR
check reached fencing NEVER=newer_shard_is_never_found SILENT_WHEN_STOPPED

check safe addresses
check reached addresses NEVER=addresses_change
check safe addresses NEVER=addresses_change ANSWER_ONLY_LISTED
check reached addresses NEVER=stale_copy_is_listed ACCEPT_UNCHECKED
check reached addresses NEVER=running_original_is_displaced ACCEPT_SECOND
