/** Parts of the dashboard that the first view does without. The build makes a file of each `import()`. */
import { signal } from '@preact/signals';
import type { FunctionComponent } from 'preact';
import { useEffect } from 'preact/hooks';
import { Failure } from './notice.tsx';

/** `const Run = onDemand(async () => (await import('./run/run.tsx')).Run)` loads the code when `<Run />` is first shown. */
export function onDemand<P extends object>(load: () => Promise<FunctionComponent<P>>): FunctionComponent<P> {
  const loaded = signal<FunctionComponent<P> | 'failed' | undefined>(undefined);
  const start = async () => {
    loaded.value = await load().catch(() => 'failed' as const);
  };
  return (props) => {
    useEffect(() => void start(), []);
    const Part = loaded.value;
    if (Part === 'failed') return <Failure>This part of the dashboard could not be loaded. Reload the page.</Failure>;
    return Part === undefined ? <p class="soft">Loading …</p> : <Part {...props} />;
  };
}
