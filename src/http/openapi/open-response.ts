/**
 * Responses and callbacks gain members and values over time, so a client that validates them must accept unknown ones.
 * An `enum` therefore becomes any string. Its values move into the description, and into `x-known-values`, from which
 * scripts/client-types makes the unions of Sluice's own client.
 */

interface Schema {
  readonly description?: string;
  readonly enum: readonly unknown[];
}

/** Programs branch on these values, so an `enum` within one list stays closed. A new value would break generated clients. */
const finalValues: Readonly<Record<string, readonly string[]>> = {
  jobState: ['scheduled', 'ready', 'running', 'succeeded', 'failed', 'held', 'cancelled', 'expired', 'unknown_key'],
  batchStatus: ['incomplete', 'processing', 'completed', 'cancelled'],
  conclusion: ['success', 'action_required', 'failure'],
  itemVerdict: ['accepted', 'duplicate', 'conflict', 'rejected'],
  health: ['alive', 'ready'],
};

export function openResponse(response: object): object {
  return JSON.parse(JSON.stringify(response), (name, value) => {
    if (name === 'additionalProperties' && value === false) return undefined;
    return Array.isArray(value?.enum) ? openValues(value) : value;
  });
}

function openValues(schema: Schema): object {
  const { enum: values, description, ...rest } = schema;
  const strings = values.filter((value) => typeof value === 'string');
  const isFinal = Object.values(finalValues).some((list) => strings.every((value) => list.includes(value)));
  if (isFinal) return schema;
  const known = `Known values: ${strings.map((value) => `\`${value}\``).join(', ')}`;
  return { ...rest, description: description ? `${description}\n\n${known}` : known, 'x-known-values': values };
}
