# Pods with both roles, for live calls (docs/guides/live-calls.md) at http://sluice-live:3000/gateway/NAME. They also work on batches.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: sluice-live
  labels: &labels { app.kubernetes.io/name: sluice, app.kubernetes.io/component: live }
spec:
  replicas: 2
  selector: { matchLabels: *labels }
  template:
    metadata: { labels: *labels }
    spec:
      # Longer than the preStop hook, SLUICE_SHUTDOWN_SECONDS and 15 s to write the outcomes.
      terminationGracePeriodSeconds: 140
      automountServiceAccountToken: false
      # Kubernetes would add variables such as SLUICE_PORT for each service.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: sluice
          image: sluice
          env:
            - { name: SLUICE_ROLES, value: "api,worker" }
            # An update cuts off the streams that last longer.
            - { name: SLUICE_SHUTDOWN_SECONDS, value: "120" }
          envFrom: [{ configMapRef: { name: sluice } }]
          ports: [{ name: http, containerPort: 3000 }]
          # The port opens after the migration, which can take minutes in a large database.
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 5
            failureThreshold: 360
          # Never /readyz: a restart does not bring the database back, and a worker would lose outcomes that it has not written.
          livenessProbe:
            httpGet: { path: /livez, port: http }
            timeoutSeconds: 5
            failureThreshold: 6
          # During a failover of the database, the pods stay in the service and answer 503 with Retry-After.
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 12
          # Requests still arrive until all nodes know that the pod ends.
          lifecycle: { preStop: { exec: { command: [sleep, "5"] } } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: 250m, memory: 256Mi }
            limits: { memory: 1Gi }
          volumeMounts: [{ name: secrets, mountPath: /run/secrets/sluice, readOnly: true }]
      volumes:
        - name: secrets
          projected:
            sources:
              - secret: { name: sluice }
              # CloudNativePG creates this secret for the cluster `postgres`. Its URL leads to the service `postgres-rw`.
              - secret: { name: postgres-app, items: [{ key: uri, path: database-url }] }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: sluice-live
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app.kubernetes.io/name: sluice, app.kubernetes.io/component: live } }
---
apiVersion: v1
kind: Service
metadata:
  name: sluice-live
spec:
  selector: { app.kubernetes.io/name: sluice, app.kubernetes.io/component: live }
  ports: [{ name: http, port: 3000, targetPort: http }]
