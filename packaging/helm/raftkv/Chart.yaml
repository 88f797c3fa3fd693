apiVersion: v2
name: raftkv
description: A Redis server whose data is replicated by Raft
type: application
kubeVersion: ">=1.25.0-0"
keywords: [redis, valkey, raft, database]
# scripts/dev/release.sh replaces both with the version of the release.
version: 0.0.0
appVersion: latest
