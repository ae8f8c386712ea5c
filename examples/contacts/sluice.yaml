upstreams:
  crm:
    base_url: ${env:CRM_URL}
    idempotency_header: Idempotency-Key # null if your API has none
    key_ttl_s: 86400 # how long your API remembers a key
    headers: { Authorization: "Bearer ${CRM_KEY}" }
rate_limits:
  crm: { limit: 20, per: 1, upstreams: [crm] }
