# Ayder on Debian. The binary is built in the first stage, liburing for it too; the second holds little else.
#   docker build -t ayder .
#   docker run -d --name ayder -p 1109:1109 -v ayder:/data ayder
#   docker exec ayder cat /data/generated-token      prints its token; -e RF_BEARER_TOKENS=... sets your own
# To try it on this machine with the token `dev`, publish the port on 127.0.0.1 only:
#   docker run -p 127.0.0.1:1109:1109 -e RF_HTTP_INSECURE=1 ayder
# Docker's default seccomp profile forbids io_uring: Ayder then writes through a worker thread, and says so in its log.

FROM oven/bun:1.4.5-debian AS build
# For liburing, which is built from Debian's source package.
RUN apt-get update \
 && apt-get install -y --no-install-recommends gcc libc6-dev make ca-certificates \
 && rm -rf /var/lib/apt/lists/*
WORKDIR /build
# The packages first: they change less often than the sources. `build.ts` fetches DuckDB's library for its target.
COPY package.json bun.lock bunfig.toml ./
RUN bun install --frozen-lockfile --ignore-scripts --omit=optional
COPY tsconfig.json build.ts ./
COPY packaging ./packaging
COPY src ./src
COPY docs ./docs
COPY UPGRADING.md LICENSE ./
# `--build-arg AYDER_COMMIT=$(git rev-parse --short=12 HEAD)` puts the commit into `ayder version`.
ARG AYDER_COMMIT
RUN bun build.ts && mv dist/ayder-linux-* /usr/local/bin/ayder \
 && bun packaging/third-party.ts /notices && cp LICENSE /notices

# It has libstdc++ and libgcc_s, which DuckDB needs.
FROM debian:trixie-slim
RUN useradd --system --uid 10001 --user-group --no-create-home --home-dir /data ayder \
 && install --directory --owner=ayder --group=ayder --mode=0700 /data
ARG AYDER_COMMIT
LABEL org.opencontainers.image.title="ayder" \
      org.opencontainers.image.description="HTTP-native durable event log" \
      org.opencontainers.image.licenses="MIT" \
      org.opencontainers.image.revision="$AYDER_COMMIT"
COPY --from=build /usr/local/bin/ayder /usr/local/bin/ayder
COPY --from=build /notices /usr/share/doc/ayder
USER ayder
# Outside its container nobody reaches 127.0.0.1. Without RF_BEARER_TOKENS the node therefore generates a token.
ENV RF_HTTP_ADDR=* RF_GENERATE_TOKEN=1 RF_DATA_DIR=/data AYDER_DOCS_URL_DEFAULT=/docs
VOLUME /data
# 9092 is for Kafka clients, with RF_KAFKA_ADDR=9092.
EXPOSE 1109 9092
# Stops taking connections, finishes what is under way, syncs, and ends with status 0.
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=3s --start-period=60s CMD ["ayder", "healthcheck"]
ENTRYPOINT ["ayder"]
