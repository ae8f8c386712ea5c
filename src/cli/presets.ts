/** `sluice presets [NAME]`: lists the presets, or prints one as a configuration file. Needs no database and no running service. */
import { Command } from 'commander';
import {
  findPreset,
  forAccounts,
  forGateway,
  forPacks,
  forUnattended,
  listPresets,
  type Preset,
  packsProblem,
  presetNames,
} from '../features/definitions/presets.ts';
import { didYouMean } from '../system/near-name.ts';
import { StartError } from '../system/start-error.ts';
import { print, printData } from '../system/terminal.ts';
import { table } from './demo/table.ts';

interface PresetOptions {
  readonly accounts?: boolean;
  readonly gateway?: boolean;
  readonly packs?: boolean;
  readonly unattended?: boolean;
}

export function presetsCommand(): Command {
  return new Command('presets')
    .argument('[name]', 'the preset to print; its secrets, caveats and sources go to stderr')
    .option('--accounts', 'print it for many customers, each with an account that has its credentials')
    .option('--gateway', 'print it for live calls, with a fifth of each limit reserved for them')
    .option('--packs', 'print it with its bulk endpoints, so that waiting jobs share a call')
    .option(
      '--unattended',
      'print it for an application: stops end by themselves, and each failing job is tried for a day',
    )
    .addHelpText('after', '\nExample:\n  sluice presets stripe --unattended > sluice.json')
    .action((name: string | undefined, options: PresetOptions) =>
      name === undefined ? printList() : printPreset(name, options),
    );
}

function printList(): void {
  const rows = listPresets().map(({ name, secrets, quota }) => [name, secrets.join(), quota]);
  print(
    table([['NAME', 'SECRETS', 'QUOTA'], ...rows])
      .split('\n')
      .map((line) => line.trimStart()),
  );
  print(['', '`sluice presets NAME` prints the definitions of one, with its caveats and sources.'], 'stderr');
}

function printPreset(name: string, { accounts: withAccounts, gateway, packs, unattended }: PresetOptions): void {
  const found = findPreset(name);
  if (found === undefined) {
    throw new StartError([
      `there is no preset "${name}"${didYouMean(name, presetNames())}; \`sluice presets\` lists them`,
    ]);
  }
  if (withAccounts && found.account === undefined) {
    const names = listPresets().flatMap((each) => (each.account === undefined ? [] : [each.name]));
    throw new StartError([`the preset "${name}" has no form with accounts; these have one: ${names.join(', ')}`]);
  }
  const problem = packs ? packsProblem(found) : undefined;
  if (problem !== undefined) throw new StartError([problem]);
  const packed = packs ? forPacks(found) : found;
  const forJobs = withAccounts ? forAccounts(packed) : packed;
  const forCalls = gateway ? forGateway(forJobs) : forJobs;
  const preset = unattended ? forUnattended(forCalls) : forCalls;
  printData(JSON.stringify(preset.definitions, null, 2));
  print(notesOf(preset), 'stderr');
}

function notesOf(preset: Preset): string[] {
  const { title, quota, definitions, caveats, unconfirmed, sources } = preset;
  const list = (heading: string, lines: readonly string[]) =>
    lines.length === 0 ? [] : ['', heading, ...lines.map((line) => `  - ${line}`)];
  return [
    `${title}: ${quota}. Check your plan's current figures.`,
    `Upstreams: ${Object.keys(definitions.upstreams).join(', ')}`,
    ...credentialNotes(preset),
    ...list('Caveats', caveats),
    ...list('Not confirmed', unconfirmed),
    ...list('Sources', sources),
  ];
}

function credentialNotes({ name, secrets, account, definitions }: Preset): string[] {
  const setSecrets = `Set ${secrets.join(', ')} and SLUICE_SECRETS=${secrets.join()} where the service runs.`;
  if (account === undefined) return [setSecrets];
  if (secrets.length > 0)
    return [setSecrets, `For an account for each ${account.each}: sluice presets ${name} --accounts`];
  const [upstream] = Object.keys(definitions.upstreams);
  return [
    '',
    `For each ${account.each}, choose a KEY and give it to its items as partition_key. Then send a body like this one:`,
    `PUT /admin/upstreams/${upstream}/accounts/KEY`,
    ...JSON.stringify(account.example, null, 2).split('\n'),
  ];
}
