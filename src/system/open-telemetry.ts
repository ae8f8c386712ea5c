/**
 * Sends spans to an OpenTelemetry collector. The SDK is loaded only when this is called, so a process without tracing does not
 * pay for it. The SDK reads its own variables (`OTEL_…`): endpoint, headers, sampler, service name.
 */
import type { Agent, AgentOptions } from 'node:http';
import type { Tracer } from '@opentelemetry/api';
import type { SpanExporter } from '@opentelemetry/sdk-trace-base';
import type { Clock } from './clock.ts';
import type { Logger } from './logger.ts';
import { socketLookup } from './names/socket-lookup.ts';

/** Between two lines about failed exports. A busy process exports several times a second. */
const quietMs = 60_000;

export interface Exporting {
  readonly tracer: Tracer;
  /** Sends what is left. */
  close(): Promise<void>;
}

/** Throws if the packages are not installed. */
export async function startExporting(logger: Logger, clock: Clock): Promise<Exporting> {
  const [sdk, exporter, resources] = await Promise.all([
    import('@opentelemetry/sdk-trace-base'),
    import('@opentelemetry/exporter-trace-otlp-http'),
    import('@opentelemetry/resources'),
  ]);
  const sending = new exporter.OTLPTraceExporter({ httpAgentOptions: resolvingAgent });
  const provider = new sdk.BasicTracerProvider({
    resource: resources
      .resourceFromAttributes({ 'service.name': 'sluice' })
      .merge(resources.detectResources({ detectors: [resources.envDetector] })),
    spanProcessors: [new sdk.BatchSpanProcessor(logFailures(sending, logger, clock))],
  });
  return { tracer: provider.getTracer('sluice'), close: () => provider.shutdown() };
}

/** The SDK's own agent, with the resolver of this process. Options for a new agent would drop the certificates of the variables. */
async function resolvingAgent(protocol: string): Promise<Agent> {
  const { convertLegacyHttpOptions } = await import('@opentelemetry/otlp-exporter-base/node-http');
  const agent = await convertLegacyHttpOptions({}, 'TRACES', 'v1/traces', {}).agentFactory(protocol);
  (agent as Agent & { options: AgentOptions }).options.lookup = socketLookup;
  return agent;
}

/** The SDK reports a failed export only to a handler for the whole process, which says nothing by default. */
function logFailures(exporter: SpanExporter, logger: Logger, clock: Clock): SpanExporter {
  let lostSpans = 0;
  let quietUntilMs = Number.NEGATIVE_INFINITY;
  return {
    shutdown: () => exporter.shutdown(),
    export: (spans, done) =>
      exporter.export(spans, (result) => {
        const { error: err } = result;
        if (err !== undefined) lostSpans += spans.length;
        if (lostSpans > 0 && clock.monotonicMs() >= quietUntilMs) {
          const status = err !== undefined && 'code' in err && typeof err.code === 'number' ? err.code : undefined;
          logger.warn({ err, status, lost_spans: lostSpans }, 'spans could not be sent to the collector');
          lostSpans = 0;
          quietUntilMs = clock.monotonicMs() + quietMs;
        }
        done(result);
      }),
  };
}
