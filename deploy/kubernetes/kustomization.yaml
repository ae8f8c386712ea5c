# Sluice on Kubernetes: processes for the API, and workers that scale with the calls in flight. docs/guides/deployment.md#run-on-kubernetes explains it.
#
#   kubectl apply -f deploy/kubernetes/database.yaml
#   kubectl create secret generic sluice --from-literal=admin-key="$(openssl rand -hex 32)"
#   kubectl apply -k deploy/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - api.yaml
  - worker.yaml
  # For live calls (docs/guides/live-calls.md): pods with both roles.
  # - live.yaml
images:
  # Build the image from the Dockerfile, and push it to your registry.
  - name: sluice
    newName: registry.example.com/sluice
    newTag: 4.1.0
configMapGenerator:
  # Environment variables of all processes. A change replaces the pods one by one.
  - name: sluice
    literals:
      - DATABASE_URL_FILE=/run/secrets/sluice/database-url
      - SLUICE_ADMIN_KEY_FILE=/run/secrets/sluice/admin-key
      # Longer than a failover of PostgreSQL, so that workers keep their jobs.
      - SLUICE_LEASE_SECONDS=60
      # If you have several cells (docs/guides/cells.md): the number of this one.
      # - SLUICE_CELL=1
      # To store credentials (docs/reference/encryption.md): add the key `encryption-keys` to the secret `sluice`, and this line here.
      # - SLUICE_ENCRYPTION_KEYS_FILE=/run/secrets/sluice/encryption-keys
      # For ${STRIPE_KEY} in the headers of an upstream: add the key `stripe-key` to the secret `sluice`, and these lines here.
      # - SLUICE_SECRETS=STRIPE_KEY
      # - STRIPE_KEY_FILE=/run/secrets/sluice/stripe-key
