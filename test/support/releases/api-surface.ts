/** Lists what a program can rely on in an OpenAPI document: operations, parameters, and the members of requests and responses. */

interface Schema {
  readonly $ref?: string;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly items?: Schema;
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly allOf?: readonly Schema[];
  readonly enum?: readonly unknown[];
}

interface Message {
  readonly headers?: object;
  readonly content?: Readonly<
    Record<string, { readonly schema?: Schema; readonly 'x-events'?: Record<string, Schema> }>
  >;
}

interface Operation {
  readonly operationId: string;
  readonly parameters?: ReadonlyArray<{ readonly in: string; readonly name: string; readonly schema?: Schema }>;
  readonly requestBody?: Message;
  readonly responses: Readonly<Record<string, Message>>;
}

export interface OpenApiDocument {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
}

/** The names in each place, such as `GET /v1/jobs 200 application/json`. */
export type Surface = Map<string, Set<string>>;

export function surfaceOf({ paths, components }: OpenApiDocument): Surface {
  const surface: Surface = new Map();
  const add = (place: string, names: readonly string[]) =>
    surface.set(place, new Set([...(surface.get(place) ?? []), ...names]));

  /** @param isInput the values that a program may send count too */
  const membersOf = (schema: Schema = {}, at: string, isInput: boolean): string[] => {
    const { $ref, properties = {}, additionalProperties: others, items, anyOf = [], oneOf = [], allOf = [] } = schema;
    if ($ref !== undefined) return membersOf(components.schemas[$ref.split('/').at(-1)!], at, isInput);
    return [
      ...Object.entries(properties).flatMap(([name, of]) => [
        `${at}.${name}`,
        ...membersOf(of, `${at}.${name}`, isInput),
      ]),
      ...(typeof others === 'object' ? membersOf(others, `${at}.*`, isInput) : []),
      ...(items === undefined ? [] : membersOf(items, `${at}[]`, isInput)),
      ...[...anyOf, ...oneOf, ...allOf].flatMap((each) => membersOf(each, at, isInput)),
      ...(isInput ? (schema.enum ?? []).map((value) => `${at}=${value}`) : []),
    ];
  };
  const addMessage = (place: string, { headers = {}, content = {} }: Message, isInput: boolean) => {
    add(place, Object.keys(headers));
    for (const [type, { schema, 'x-events': events = {} }] of Object.entries(content)) {
      const ofEvents = Object.entries(events).flatMap(([name, data]) => membersOf(data, name, isInput));
      add(`${place} ${type}`, [...membersOf(schema, '', isInput), ...ofEvents]);
    }
  };

  for (const [path, operations] of Object.entries(paths)) {
    for (const [method, { operationId, parameters = [], requestBody, responses }] of Object.entries(operations)) {
      const operation = `${method.toUpperCase()} ${path}`;
      const names = parameters.flatMap(({ in: where, name, schema }) => [
        `${where}:${name}`,
        ...membersOf(schema, `${where}:${name}`, true),
      ]);
      add(operation, [operationId, ...names]);
      if (requestBody !== undefined) addMessage(`${operation} request`, requestBody, true);
      // All errors have one shape, and an operation may stop giving one of them.
      for (const [status, response] of Object.entries(responses)) {
        addMessage(status.startsWith('2') ? `${operation} ${status}` : 'errors', response, false);
      }
    }
  }
  return surface;
}

/** What `earlier` has and `now` lacks. */
export function lostFrom(earlier: Iterable<readonly [string, Iterable<string>]>, now: Surface): string[] {
  return [...earlier].flatMap(([place, names]) =>
    now.has(place)
      ? [...names].filter((name) => !now.get(place)!.has(name)).map((name) => `${place}: ${name}`)
      : [place],
  );
}
