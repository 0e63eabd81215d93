# Holdfast as a container image. `docker build -t holdfast .` and `podman build -t holdfast .` make it;
# docs/operating/deploy.md starts it.

FROM node:24-trixie-slim AS build
WORKDIR /holdfast
COPY . .
RUN npm ci --ignore-scripts && npm run build && npm prune --omit=dev --ignore-scripts
# uWebSockets.js brings 370 MB of binaries for all platforms. Only the one that this Node loads is kept.
RUN rm -rf node_modules/uwebsockets-node20 \
    && find node_modules/uWebSockets.js -name 'uws_*.node' \
    ! -name "uws_$(node -p 'process.platform + "_" + process.arch + "_" + process.versions.modules').node" -delete

# Neither npm nor a compiler is in what runs.
FROM debian:trixie-slim
LABEL org.opencontainers.image.title="Holdfast" \
    org.opencontainers.image.description="A lock service with fencing tokens over HTTP and WebSocket" \
    org.opencontainers.image.version="0.3.0" \
    org.opencontainers.image.licenses="Apache-2.0"
COPY --from=build /usr/local/bin/node /usr/local/bin/node
COPY --from=build /holdfast/package.json /holdfast/package.json
COPY --from=build /holdfast/deploy/container /holdfast/deploy/container
COPY --from=build /holdfast/node_modules /holdfast/node_modules
COPY --from=build /holdfast/dist /holdfast/dist
# Without its binary Holdfast would start all the same, on the slower front end. So the build fails instead.
RUN node -e "require('/holdfast/node_modules/uWebSockets.js')"
# The only folder that Holdfast writes to. Everything else can be read-only.
RUN install -d -o 10001 -g 10001 -m 700 /data
VOLUME /data

# A number, because Kubernetes can't tell whether a name is root's.
USER 10001:10001
WORKDIR /data
# Others can reach a container only at all its addresses, and only with API keys (HOLDFAST_KEYS).
ENV HOLDFAST_HOST=0.0.0.0 HOLDFAST_DATA=/data
EXPOSE 7420
# The process stays healthy while a shard is down, so that nobody restarts it for that.
HEALTHCHECK --interval=10s --timeout=3s --start-period=10s CMD ["node", "/holdfast/deploy/container/health.js", "/healthz"]
# SIGTERM hands the locks over to the other processes. Give it 30 s: `docker run --stop-timeout 30`.
STOPSIGNAL SIGTERM
ENTRYPOINT ["node", "/holdfast/dist/cli/main.js"]
CMD ["serve"]
