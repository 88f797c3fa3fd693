# raftkv-server and raftkv-cli on Debian 13. Build from the root of the repository:
#   docker build -f docker/Dockerfile -t raftkv .
#   docker build -f docker/Dockerfile --target redis -t raftkv:redis .     (for volumes of Redis and Valkey)
# Another Debian 13 will do: --build-arg BASE=registry.example/debian:13
# The server is optimized by a profile. --build-arg DEB_BUILD_OPTIONS=nopgo selects the ordinary build, which is quicker.
# --build-context packages=DIRECTORY installs existing packages for Debian 13 instead of compiling, as a release does.
ARG BASE=debian:13-slim
# Any image with /bin/micromamba, which installs the compiler. For Podman, set its full name, including the registry.
ARG MICROMAMBA=mambaorg/micromamba:2
FROM ${MICROMAMBA} AS micromamba

FROM ${BASE} AS build
COPY --from=micromamba /bin/micromamba /usr/local/bin/
WORKDIR /src
COPY scripts/packages.txt scripts/lib.sh scripts/bootstrap.sh scripts/toolchain.sh scripts/
RUN scripts/toolchain.sh gcc cmake && scripts/bootstrap.sh build pgo package && rm -rf /var/lib/apt/lists/*
COPY . .
ARG DEB_BUILD_OPTIONS=
# The build directory has gigabytes, which an engine would store with this step.
RUN rm -rf build* && scripts/package.sh /packages && rm -rf build*

FROM scratch AS packages
COPY --from=build /packages /

FROM ${BASE} AS runtime
COPY --from=packages / /packages
# rclone is for backups in object storage. The scripts of the Helm chart use it, too, and the other tools.
RUN apt-get update -qq \
    && DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends \
      /packages/*.deb ca-certificates curl openssl rclone redis-tools \
    && rm -rf /var/lib/apt/lists/* /packages /etc/raftkv/* \
    && usermod --uid 10001 --home /data raftkv \
    && install -d -o raftkv -g raftkv /secret \
    && ln -s /usr/bin/redis-cli /usr/local/bin/valkey-cli \
    && ln -s raftkv-entrypoint /usr/local/bin/redis-server \
    && ln -s raftkv-entrypoint /usr/local/bin/valkey-server
COPY docker/entrypoint.sh /usr/local/bin/raftkv-entrypoint
# A node without a client port writes its address here, for the health check.
ENV RAFTKV_ADDRESS_FILE=/dev/shm/raftkv-address
# Alive means that the loop answers, whatever it says: a node that is cut off, loads its data or wants a
# password is not restarted for it. To start the check took an engine 3 s on a machine that was busy.
HEALTHCHECK --interval=5s --timeout=10s --start-period=10s --retries=3 \
    CMD if [ -s "$RAFTKV_ADDRESS_FILE" ]; then (cat "$RAFTKV_ADDRESS_FILE"; echo PING) | xargs -d '\n' redis-cli; \
        else redis-cli -h 127.0.0.1 -p "${RAFTKV_PORT:-7001}" PING; fi
# SIGTERM ends the server cleanly.
STOPSIGNAL SIGTERM
ENTRYPOINT ["raftkv-entrypoint"]
CMD []

# Starts as root, to adopt a volume of another user. It has the users of the images that it replaces, for --user.
FROM runtime AS redis
RUN groupmod --non-unique --gid 999 redis \
    && usermod --non-unique --uid 999 redis \
    && useradd --system --non-unique --uid 999 --gid 999 valkey \
    && install -d -m 1777 -o redis -g redis /data
ENV RAFTKV_DROP_PRIVILEGES=1
WORKDIR /data
VOLUME /data
EXPOSE 6379

FROM runtime
# The mode lets any --user write to a new volume.
RUN install -d -m 1777 -o raftkv -g raftkv /data
# A number, because Kubernetes can't tell from a name that it is not root.
USER 10001
WORKDIR /data
VOLUME /data
# Standalone clients, cluster clients, HTTP and peers, when no flag says otherwise.
EXPOSE 6379 7001 8001 17001
