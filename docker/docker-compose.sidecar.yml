# Adds an application and its sidecar proxy to the cluster of docker-compose.yml; see docs/using/sidecar.md.
#   docker compose -f docker/docker-compose.yml -f docker/docker-compose.sidecar.yml up --build -d
services:
  proxy:
    image: raftkv:latest
    pull_policy: never # docker-compose.yml builds it
    container_name: raftkv-proxy
    # The umask lets the application connect, whichever user it runs as.
    command: ["sh", "-c", "umask 0 && exec raftkv-cli proxy --listen=/data/proxy.sock --http=0.0.0.0:8400"]
    environment: {RAFTKV_NODES: "n1:7001,n2:7001,n3:7001,n4:7001,n5:7001"}
    volumes: ["proxy:/data"]
    healthcheck:
      test: ["CMD-SHELL", "curl -fsS --noproxy 127.0.0.1 http://127.0.0.1:8400/readyz"]
      interval: 5s
      start_period: 60s
    restart: unless-stopped
  # Replace this counter with your application. Keep volumes and depends_on.
  app:
    image: raftkv:latest
    pull_policy: never
    container_name: raftkv-app
    user: nobody
    command: ["redis-cli", "-s", "/run/raftkv/proxy.sock", "-r", "-1", "-i", "0.1", "INCR", "app:counter"]
    stop_signal: SIGKILL
    healthcheck: {disable: true}
    restart: unless-stopped
    volumes: ["proxy:/run/raftkv:ro"]
    depends_on:
      proxy: {condition: service_healthy}

volumes:
  proxy:
