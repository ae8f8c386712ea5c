/** Checks the names of options, because a misspelled option would be ignored silently. */

/** Throws a TypeError for an unknown name. `instead`: advice for names that belong elsewhere. */
export function checkNames<Options extends object>(
  call: string,
  options: Options,
  names: Readonly<Record<keyof Options, true>>,
  instead: (name: string) => string | undefined = () => undefined,
): void {
  const unknown = Object.keys(options).filter((name) => !Object.hasOwn(names, name));
  if (unknown.length === 0) return;
  const [name] = unknown as [string];
  const advice = instead(name) ?? `its options are ${Object.keys(names).sort().join(', ')}`;
  throw new TypeError(`${call} has no option ${JSON.stringify(name)}: ${advice}`);
}
