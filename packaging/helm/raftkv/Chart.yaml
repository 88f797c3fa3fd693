apiVersion: v2
name: raftkv
description: A Redis-compatible server that replicates its data with Raft
type: application
kubeVersion: ">=1.25.0-0"
keywords: [redis, valkey, raft, database]
# scripts/dev/release.sh replaces both with the version of the release.
version: 0.0.0
appVersion: latest
