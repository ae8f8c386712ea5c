/**
 * The OpenAPI document spells a nested schema out wherever it occurs. The client's types declare it once.
 * Only what is equal in the document is shared, descriptions included, so no type changes.
 */
import { isDeepStrictEqual } from 'node:util';

/** Nested schemas that recur, each with one of its places. An inner schema stands before those that contain it. */
const PARTS = {
  ExpectedValue: 'Upstream.rules.items.body.additionalProperties',
  ExpectedValueInput: 'UpstreamDefinitionInput.rules.items.body.additionalProperties',
  Follow: 'Upstream.rules.items.follow',
  Rule: 'Upstream.rules.items',
  RuleInput: 'UpstreamDefinitionInput.rules.items',
  PackInput: 'UpstreamDefinitionInput.packs.items',
  LookupInput: 'UpstreamDefinitionInput.lookups.items',
  CredentialsPatch: 'UpstreamPatchInput.credentials.anyOf.0',
  ItemCounts: 'BatchProgress.counts',
  ItemError: 'BatchItem.errors.items',
  JobCounts: 'BatchProgress.jobs',
  Pause: 'Upstream.pause.oneOf.0',
};

/** Types that repeat most members of another type, each with that type. */
const BASES = {
  Job: 'JobSummary',
  DismissedJob: 'Job',
  DryRunAnswer: 'BatchAnswer',
  EndedAgainCallback: 'EndedCallback',
  NeedsActionCallback: 'EndedCallback',
  JobsErasureInput: 'JobsActionInput',
  RedriveInput: 'DismissDeadLettersInput',
  ListedAccount: 'Account',
  NewApiKey: 'ApiKey',
  RunRecord: 'RunRecordInput',
};

/** Moves the schema at `place` to `schemas[name]`, and refers to it wherever it occurs. */
function sharePart(schemas, name, place) {
  const part = place.split('.').reduce((schema, key) => schema?.properties?.[key] ?? schema?.[key], schemas);
  if (!part || schemas[name]) throw new Error(`The name ${name} is taken, or ${place} has no schema: change PARTS`);
  const refer = (parent) => {
    for (const [key, child] of Object.entries(parent)) {
      if (isDeepStrictEqual(child, part))
        parent[key] = { $ref: `#/components/schemas/${name}`, description: part.description };
      else if (child && typeof child === 'object') refer(child);
    }
  };
  refer(schemas);
  schemas[name] = part;
}

/** Removes the members that `schema` has in common with `base`, and returns the names of the other members of `base`. */
function removeCommon(schema, base) {
  const member = ({ properties, required = [] }, key) => [properties[key], required.includes(key)];
  const others = [];
  for (const key of Object.keys(base.properties)) {
    if (isDeepStrictEqual(member(schema, key), member(base, key))) delete schema.properties[key];
    else others.push(key);
  }
  return others;
}

/** Lets the type `name` in `text` extend `base`. The generator writes a type without members as an alias. */
function extend(text, { name, base, omitted }) {
  const parent = omitted.length === 0 ? base : `Omit<${base}, "${omitted.join('" | "')}">`;
  const head = `export interface ${name} extends ${parent} {`;
  const extended = text
    .replace(`export interface ${name} {`, head)
    .replace(new RegExp(`export type ${name} = \\w+;`), `${head}}`);
  if (extended === text) throw new Error(`${name} is no interface: remove it from BASES`);
  return extended;
}

/** The parts are no public names. They become aliases, which a program's own declarations can spell out. */
function hideParts(text) {
  const names = Object.keys(PARTS).join('|');
  return text
    .replace(new RegExp(`^export interface (${names}) (.*?^})`, 'gms'), 'type $1 = $2;')
    .replace(new RegExp(`^export (type (?:${names}) )`, 'gm'), '$1');
}

/** Takes the repeats out of `schemas`. Returns a function that completes the text which is generated from them. */
export function removeRepeats(schemas) {
  for (const [name, place] of Object.entries(PARTS)) sharePart(schemas, name, place);
  const whole = structuredClone(schemas);
  const heirs = Object.entries(BASES).map(([name, base]) => ({
    name,
    base,
    omitted: removeCommon(schemas[name], whole[base]),
  }));
  return (text) => hideParts(heirs.reduce(extend, text));
}
