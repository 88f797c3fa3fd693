# raftkv-server and raftkv-cli on Debian 13. Build from the root of the repository:
#   docker build -f docker/Dockerfile -t raftkv .
# Another Debian 13 will do: --build-arg BASE=registry.example/debian:13
# The server is optimized by a profile. --build-arg PRESET=release makes the ordinary build, which takes less time.
ARG BASE=debian:13-slim
FROM ${BASE} AS build
WORKDIR /src
COPY scripts/packages.txt scripts/lib.sh scripts/bootstrap.sh scripts/
RUN scripts/bootstrap.sh build pgo && rm -rf /var/lib/apt/lists/*
COPY . .
ARG PRESET=pgo
# The rest of the build folder has gigabytes, which an engine would store with this step.
RUN rm -rf build* && scripts/build.sh "$PRESET" raftkv-server raftkv-cli \
    && install -s -D -t /out build*/raftkv-server build*/raftkv-cli && rm -rf build*
# The libraries that the binaries were linked with, as packages.
RUN ldd /out/raftkv-server /out/raftkv-cli | awk '$3 ~ /^\// { print $3 }' | sort -u \
      | xargs -n 1 realpath | while read -r library; do \
          dpkg -S "$library" 2>/dev/null || dpkg -S "${library#/usr}"; \
        done | cut -d : -f 1 | sort -u > /out/packages

FROM ${BASE}
COPY --from=build /out/packages /tmp/packages
# rclone is for backups in object storage. The scripts of the Helm chart use it, too, and the other tools.
RUN apt-get update -qq \
    && DEBIAN_FRONTEND=noninteractive xargs apt-get install -qq -y --no-install-recommends \
      ca-certificates curl openssl rclone redis-tools < /tmp/packages \
    && rm -rf /var/lib/apt/lists/* /tmp/packages \
    && useradd --system --uid 10001 --home-dir /data --shell /usr/sbin/nologin raftkv \
    && install -d -o raftkv -g raftkv /data /secret
COPY --from=build /out/raftkv-server /out/raftkv-cli /usr/local/bin/
COPY docker/entrypoint.sh /usr/local/bin/raftkv-entrypoint
# A number, because Kubernetes can't tell from a name that it is not root.
USER 10001
WORKDIR /data
VOLUME /data
# Clients, HTTP and peers, when no flag says otherwise.
EXPOSE 7001 8001 17001
# Alive means that the loop answers, whatever it says: a node that is cut off, loads its data or wants a
# password is not restarted for it. To start the check took an engine 3 s on a machine that was busy.
HEALTHCHECK --interval=5s --timeout=10s --start-period=10s --retries=3 \
    CMD redis-cli -h 127.0.0.1 -p "${RAFTKV_PORT:-7001}" PING
# SIGTERM ends the server cleanly.
STOPSIGNAL SIGTERM
ENTRYPOINT ["raftkv-entrypoint"]
CMD []
