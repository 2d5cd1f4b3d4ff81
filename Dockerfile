# The image of all three programs: server, command line, operator.
#
#   docker build -t quorate .                                     compiles everything: over an hour on two cores
#   make dist && docker build --build-context dist=dist .         takes a folder that `make dist` filled; the same for buildah
#   make image                                                    the same last stage, packed without any container engine
#   docker build --target etcd -t REPOSITORY/etcd:$(scripts/etcd-tag.sh) .      the drop-in for etcd's image; `make image` packs it too
#   docker build --target with-etcd -t REPOSITORY/etcd:$(scripts/etcd-tag.sh etcd) .      the drop-in that carries the program ./etcd
#
# The last stage holds what the programs need and nothing else: no shell, no package manager. scripts/pack-image.py reads that
# stage too; tests/packaging/run.sh compares its images with BuildKit's.
#
# Docker 20.10 needs DOCKER_BUILDKIT=1. --build-context needs Docker 23 or newer.

FROM rust:1.100.1-bookworm AS build
ARG BUILDPLATFORM TARGETPLATFORM
# The server is compiled twice, for profile-guided optimization. PGO=no and a build under emulation skip that.
ARG PGO=yes
WORKDIR /src
RUN apt-get update \
 && apt-get install -y --no-install-recommends clang libclang-dev cmake ca-certificates curl procps \
 && rm -rf /var/lib/apt/lists/*
COPY . .
# Cargo's caches are locked, because its own locks cover neither the registry mount nor dist.sh.
# Cargo detects changes by modification time, and the cache may come from a newer checkout, so the
# sources are touched first.
RUN --mount=type=cache,target=/usr/local/cargo/registry,id=quorate-registry-$TARGETPLATFORM,sharing=locked \
    --mount=type=cache,target=/src/target,id=quorate-target-$TARGETPLATFORM,sharing=locked \
    --mount=type=cache,target=/cache,id=quorate-rocksdb \
    find . -path ./target -prune -o -type f -exec touch {} + \
 && export QUORATE_CACHE=/cache \
 && if [ "$BUILDPLATFORM" != "$TARGETPLATFORM" ]; then export PGO=no; fi \
 && scripts/libraries.sh cargo build --profile dist --locked -p quoratectl -p quorate-operator -p quorate-bench --bins \
 && scripts/libraries.sh scripts/pgo.sh target/dist \
 && scripts/dist.sh target/dist /dist

# A folder of the caller's takes this stage's place: --build-context dist=FOLDER.
FROM scratch AS dist
COPY --from=build /dist /

# The drop-in for etcd's image. Installers mount files that only root can read, and name the program themselves.
FROM scratch AS etcd
COPY --from=dist / /
LABEL org.opencontainers.image.title="Quorate as etcd" org.opencontainers.image.description="Quorate in the layout of etcd's image" org.opencontainers.image.licenses="Apache-2.0"
ENV PATH=/usr/local/bin:/usr/bin SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt
USER 0
WORKDIR /var/lib/etcd
EXPOSE 2379 2380
CMD ["/usr/local/bin/etcd"]

# The drop-in that runs the user's own etcd until `quoratectl switch`. See docs/kubeadm.md.
FROM etcd AS with-etcd
COPY --chmod=755 etcd /usr/lib/etcd/etcd
ENV QUORATE_ETCD_PROGRAM=/usr/lib/etcd/etcd

FROM scratch
COPY --from=dist / /
# --chown applies to the copied entries, but not to an existing destination. The only entry here is
# the data directory, /var/lib/quorate.
COPY --from=dist --chown=65532:65532 /var/lib /var/lib
LABEL org.opencontainers.image.title="Quorate" org.opencontainers.image.description="A replicated key-value store that speaks etcd's v3 API" org.opencontainers.image.licenses="Apache-2.0"
ENV PATH=/usr/bin SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt
USER 65532:65532
WORKDIR /var/lib/quorate
VOLUME /var/lib/quorate
EXPOSE 2379 2380 2381
ENTRYPOINT ["/usr/bin/quorate"]
