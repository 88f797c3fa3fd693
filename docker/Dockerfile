# raftkv-server and raftkv-cli on Debian 13. Build from the root of the repository:
#   docker build -f docker/Dockerfile -t raftkv .
# Another Debian 13 will do: --build-arg BASE=registry.example/debian:13
# The server is optimized by a profile. --build-arg DEB_BUILD_OPTIONS=nopgo selects the ordinary build, which is quicker.
# --build-context packages=DIRECTORY installs existing packages for Debian 13 instead of compiling, as a release does.
ARG BASE=debian:13-slim
FROM ${BASE} AS build
WORKDIR /src
COPY scripts/packages.txt scripts/lib.sh scripts/bootstrap.sh scripts/
RUN scripts/bootstrap.sh build pgo package && rm -rf /var/lib/apt/lists/*
COPY . .
ARG DEB_BUILD_OPTIONS=
# The build directory has gigabytes, which an engine would store with this step.
RUN rm -rf build* && scripts/package.sh /packages && rm -rf build*

FROM scratch AS packages
COPY --from=build /packages /

FROM ${BASE}
COPY --from=packages / /packages
# rclone is for backups in object storage. The scripts of the Helm chart use it, too, and the other tools.
RUN apt-get update -qq \
    && DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends \
      /packages/*.deb ca-certificates curl openssl rclone redis-tools \
    && rm -rf /var/lib/apt/lists/* /packages /etc/raftkv/* \
    && usermod --uid 10001 --home /data raftkv \
    && install -d -o raftkv -g raftkv /data /secret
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
