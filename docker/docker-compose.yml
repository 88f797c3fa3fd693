# Five nodes on one machine.
#   docker compose -f docker/docker-compose.yml up --build -d
#   redis-cli -p 6379 SET x 42
#   xdg-open http://127.0.0.1:8001/       # the status page; /metrics is for Prometheus
#
# Host ports 6379 to 6383 map to nodes n1 to n5. On these ports, every node behaves like a standalone Redis server,
# whichever node is the leader. If Redis is already running on the host, change the host ports under "ports" below.
#
# Ports 26379 to 26383 emulate Redis Sentinel, with the master name "mymaster". They advertise the host ports.
# For clients inside the container network, remove both --*_announce flags from each node.
#
# Ports 8001 to 8005 serve the nodes' status pages. Each node uses the same port number inside its container, so
# that the links between the pages work.
#
# No password is set, so all ports are published on 127.0.0.1 only. Before publishing them on other addresses, add
# --requirepass_file to each node. Both clients and the status pages then require the password.
#
# Host ports 7001 to 7005 map to the nodes' cluster ports. These redirect clients to the leader by its host name in
# --cluster (n1 ... n5), so cluster-aware clients must run inside the container network.
#
# The nodes authenticate each other with a shared secret, which the "secret" service generates on first start.
name: raftkv

x-node: &node
  image: raftkv:latest
  build: &build
    context: ..
    dockerfile: docker/Dockerfile
    args: {DEB_BUILD_OPTIONS: nopgo} # skips the slow profile-guided build, which a trial does not need
  # Fine for a trial, but it also restarts a node after a failed disk write (exit code 74), because Compose cannot
  # exclude an exit code. For production data, see "In containers" in docs/operating/nodes.md.
  restart: unless-stopped
  stop_grace_period: 15s
  ulimits:
    nofile: 65536
  depends_on:
    secret:
      condition: service_completed_successfully

x-cluster: &cluster "--cluster=1@n1:7001@n1:17001,2@n2:7001@n2:17001,3@n3:7001@n3:17001,4@n4:7001@n4:17001,5@n5:7001@n5:17001"

x-standalone: &standalone "--standalone_listen=0.0.0.0:6379"

x-sentinel: &sentinel "--sentinel_listen=0.0.0.0:26379"

x-memory: &memory "--maxmemory=8%" # five nodes share one machine's memory

x-secret: &secret "--cluster_secret_file=/secret/cluster"

services:
  secret:
    image: raftkv:latest
    build: *build
    command: ["sh", "-c", "test -s /secret/cluster || (umask 077 && head -c 32 /dev/urandom | base64 > /secret/cluster)"]
    volumes: ["secret:/secret"]
  n1:
    <<: *node
    container_name: raftkv-n1
    hostname: n1
    command: ["--node_id=1", "--http_listen=0.0.0.0:8001", *cluster, *secret, *memory, *standalone, *sentinel,
              "--standalone_announce=127.0.0.1:6379", "--sentinel_announce=127.0.0.1:26379"]
    volumes: ["n1:/data", "secret:/secret:ro"]
    ports: ["127.0.0.1:7001:7001", "127.0.0.1:6379:6379", "127.0.0.1:26379:26379", "127.0.0.1:8001:8001"]
  n2:
    <<: *node
    container_name: raftkv-n2
    hostname: n2
    command: ["--node_id=2", "--http_listen=0.0.0.0:8002", *cluster, *secret, *memory, *standalone, *sentinel,
              "--standalone_announce=127.0.0.1:6380", "--sentinel_announce=127.0.0.1:26380"]
    volumes: ["n2:/data", "secret:/secret:ro"]
    ports: ["127.0.0.1:7002:7001", "127.0.0.1:6380:6379", "127.0.0.1:26380:26379", "127.0.0.1:8002:8002"]
  n3:
    <<: *node
    container_name: raftkv-n3
    hostname: n3
    command: ["--node_id=3", "--http_listen=0.0.0.0:8003", *cluster, *secret, *memory, *standalone, *sentinel,
              "--standalone_announce=127.0.0.1:6381", "--sentinel_announce=127.0.0.1:26381"]
    volumes: ["n3:/data", "secret:/secret:ro"]
    ports: ["127.0.0.1:7003:7001", "127.0.0.1:6381:6379", "127.0.0.1:26381:26379", "127.0.0.1:8003:8003"]
  n4:
    <<: *node
    container_name: raftkv-n4
    hostname: n4
    command: ["--node_id=4", "--http_listen=0.0.0.0:8004", *cluster, *secret, *memory, *standalone, *sentinel,
              "--standalone_announce=127.0.0.1:6382", "--sentinel_announce=127.0.0.1:26382"]
    volumes: ["n4:/data", "secret:/secret:ro"]
    ports: ["127.0.0.1:7004:7001", "127.0.0.1:6382:6379", "127.0.0.1:26382:26379", "127.0.0.1:8004:8004"]
  n5:
    <<: *node
    container_name: raftkv-n5
    hostname: n5
    command: ["--node_id=5", "--http_listen=0.0.0.0:8005", *cluster, *secret, *memory, *standalone, *sentinel,
              "--standalone_announce=127.0.0.1:6383", "--sentinel_announce=127.0.0.1:26383"]
    volumes: ["n5:/data", "secret:/secret:ro"]
    ports: ["127.0.0.1:7005:7001", "127.0.0.1:6383:6379", "127.0.0.1:26383:26379", "127.0.0.1:8005:8005"]

volumes:
  secret:
  n1:
  n2:
  n3:
  n4:
  n5:
