/** Small pieces of markup that several pages share. */
import type { ComponentChildren } from 'preact';

/** The link from a page to the page above it. */
export function Crumb({ href, children }: { readonly href: string; readonly children: ComponentChildren }) {
  return (
    <p class="crumb">
      <a href={href}>{children}</a>
    </p>
  );
}

/** One entry of a `<dl class="figures">`. */
export function Figure({ name, children }: { readonly name: ComponentChildren; readonly children: ComponentChildren }) {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{children}</dd>
    </div>
  );
}

/** The options of a `<select>`. */
export function toOptions(among: ReadonlyArray<readonly [value: string, text: string]>) {
  return among.map(([value, text]) => (
    <option key={value} value={value}>
      {text}
    </option>
  ));
}
