/** The fields that an upstream must state if its API has idempotency keys. */
export const withKeys = { idempotency_header: 'Idempotency-Key', key_ttl_s: 86_400 } as const;
