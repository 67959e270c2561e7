# Scrapes the three nodes of make cluster, and loads the alerts.
global:
  scrape_interval: 5s
  evaluation_interval: 5s
rule_files: [mainstem.rules.yml]
scrape_configs:
  - job_name: mainstem
    static_configs:
      - targets: [127.0.0.1:4437, 127.0.0.1:4447, 127.0.0.1:4457]
