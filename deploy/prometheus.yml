# Reads every process of Sluice. The key must be of the tenant `default`, and needs only the scope `read`.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: sluice
    authorization: { credentials_file: /run/secrets/sluice_key }
    static_configs:
      - targets: ["sluice-1:3000", "sluice-2:3000", "sluice-3:3000"]
