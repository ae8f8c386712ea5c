# The service without an embedded PostgreSQL: set DATABASE_URL. It listens on all addresses, so set SLUICE_ADMIN_KEY too.
FROM node:26-trixie-slim AS build
WORKDIR /app
COPY package.json package-lock.json ./
# Scripts would build, and the sources are not here yet.
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY tsconfig.json tsconfig.build.json ./
COPY scripts/build.js scripts/notices.js scripts/
COPY third-party third-party
COPY src src
COPY sql sql
RUN npm run build
RUN npm ci --omit=dev --omit=optional --ignore-scripts --no-audit --no-fund
COPY LICENSE ./
COPY drizzle drizzle
COPY presets presets
# COPY keeps the modes of the clone, which a umask such as 027 closes to the service's user.
RUN chmod -R a+rX package.json LICENSE dist drizzle presets sql

FROM node:26-trixie-slim
WORKDIR /app
ENV NODE_ENV=production HOST=0.0.0.0 PORT=3000
COPY --from=build /app/node_modules node_modules
COPY --from=build /app/dist dist
COPY --from=build /app/package.json /app/LICENSE ./
COPY --from=build /app/drizzle drizzle
COPY --from=build /app/presets presets
COPY --from=build /app/sql sql
# The user `node`. As a number, because Kubernetes cannot check a name (runAsNonRoot).
USER 1000:1000
EXPOSE 3000
# Node is process 1 and drains by itself; give it longer than SLUICE_SHUTDOWN_SECONDS before it is killed.
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=3s --start-period=60s --retries=3 \
  CMD ["node", "-e", "fetch(`http://127.0.0.1:${process.env.PORT}/livez`).then((answer) => process.exit(answer.ok ? 0 : 1), () => process.exit(1))"]
ENTRYPOINT ["node", "dist/main.js"]
CMD ["serve"]
