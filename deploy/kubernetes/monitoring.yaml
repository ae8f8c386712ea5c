# Lets the Prometheus Operator read the metrics of all processes. The autoscaler of the workers needs them.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: sluice
  # The chart kube-prometheus-stack reads only monitors with the label `release`: the name of its installation.
  # labels: { release: prometheus }
spec:
  # The alerts and the dashboard expect job="sluice".
  jobLabel: app.kubernetes.io/name
  # By this label, SluiceNoData tells the API from the workers.
  podTargetLabels: [app.kubernetes.io/component]
  selector: { matchLabels: { app.kubernetes.io/name: sluice } }
  podMetricsEndpoints:
    - port: http
      authorization: { credentials: { name: sluice, key: admin-key } }
