# Build with `docker build -t holdfast .` or `podman build -t holdfast .`.
# docs/operating/deploy.md explains how to run the image.

FROM node:26-trixie-slim AS build
WORKDIR /holdfast
COPY . .
# The context has no .git, so pass the output of `git rev-parse HEAD` for /v1/cluster and doctor to show.
ARG HOLDFAST_BUILD_COMMIT=
RUN npm ci --ignore-scripts && npm run build && npm prune --omit=dev --ignore-scripts
# The URL of an official release of uWebSockets.js as a tarball. It replaces the third party's copy from npm.
# For example: https://github.com/uNetworking/uWebSockets.js/archive/refs/tags/v20.69.0.tar.gz
ARG UWS_TARBALL=
# A release has binaries for all platforms. Keep only the one that this Node loads.
RUN if [ -n "$UWS_TARBALL" ]; then \
    npm install --prefix /official --ignore-scripts --no-audit --allow-remote=all "$UWS_TARBALL" \
    && rm -rf node_modules/@uwsjs && mv /official/node_modules/uWebSockets.js node_modules/ \
    && find node_modules/uWebSockets.js -name 'uws_*.node' \
    ! -name "uws_$(node -p 'process.platform + "_" + process.arch + "_" + process.versions.modules').node" -delete; \
    fi

# The runtime image contains neither npm nor a compiler.
FROM debian:trixie-slim
LABEL org.opencontainers.image.title="Holdfast" \
    org.opencontainers.image.description="A lock service with fencing tokens over HTTP and WebSocket" \
    org.opencontainers.image.version="0.15.0" \
    org.opencontainers.image.licenses="Apache-2.0"
COPY --from=build /usr/local/bin/node /usr/local/bin/node
# Node needs this library, which Debian's image lacks.
COPY --from=build /usr/lib/*-linux-gnu/libatomic.so.1* /usr/lib/
COPY --from=build /holdfast/package.json /holdfast/package.json
COPY --from=build /holdfast/deploy/container /holdfast/deploy/container
COPY --from=build /holdfast/node_modules /holdfast/node_modules
COPY --from=build /holdfast/dist /holdfast/dist
# Fail the build if uWebSockets.js does not load. Holdfast would otherwise fall back to the slower front end.
RUN node -e "require('/holdfast/dist/api/transports/listeners/load-uws.js').loadUws()"
RUN ln -s /holdfast/dist/cli/main.js /usr/local/bin/holdfast
# The only folder that Holdfast writes to. Everything else can be read-only.
RUN install -d -o 10001 -g 10001 -m 700 /data
VOLUME /data

# The user is numeric, because Kubernetes can't verify that a named user is not root.
USER 10001:10001
WORKDIR /data
# A container must listen on all addresses to be reachable, which requires API keys (HOLDFAST_KEYS).
ENV HOLDFAST_HOST=0.0.0.0 HOLDFAST_DATA=/data
EXPOSE 7420
# /healthz succeeds while a shard is down, so a shard outage does not restart the container.
HEALTHCHECK --interval=10s --timeout=3s --start-period=10s CMD ["node", "/holdfast/deploy/container/health.js", "/healthz"]
# SIGTERM hands the slots over to the other processes. Allow for that: `docker run --stop-timeout 310`.
STOPSIGNAL SIGTERM
ENTRYPOINT ["node", "/holdfast/dist/cli/main.js"]
CMD ["serve"]
