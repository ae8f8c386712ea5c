/** The shapes of a batch's file in the API. */
import { z } from 'zod';
import { integerParameter } from '../../http/list-schemas.ts';
import { storableTextSchema } from '../../system/storable-text.ts';

const text = (max: number) => storableTextSchema.min(1).max(max);
const added = text(1_000);

const described = {
  name: 'The name of the file',
  header_row: 'The row with the names of the columns, from 1',
  sheet: 'The sheet of a workbook, by its name or its number',
  delimiter: 'The separator of a CSV file',
  encoding: 'The encoding of a CSV file',
  add: 'The columns that a download adds: `name=/json/pointer` or `name=header:location`',
};

/** A file has these only if they were given. */
const optionalSettings = {
  rows: z.enum(['visible', 'all']).optional().describe('`visible`: hidden rows have no item'),
  result: z
    .enum(['update', 'keep'])
    .optional()
    .describe('The table is a result: a download updates its columns, or keeps them and adds new ones'),
  method: text(10).optional().describe('The method of the calls, if the table is a result'),
};

export const fileParameters = z.strictObject({
  name: text(510).optional().describe(`${described.name}. Default: \`table\``),
  header_row: integerParameter(1, 999_999_999).optional().describe(described.header_row),
  sheet: text(255).optional().describe(described.sheet),
  delimiter: text(3).optional().describe(described.delimiter),
  encoding: text(40).optional().describe(described.encoding),
  add: z
    .union([added, z.array(added).max(200)])
    .optional()
    .describe(`${described.add}. Can be repeated`),
  ...optionalSettings,
});

const fileSchema = z
  .object({
    name: z.string().describe(described.name),
    size: z.int().describe('In bytes'),
    sha256: z.string().describe('Of its bytes, in hex'),
    header_row: z.int().nullable().describe(described.header_row),
    sheet: z.string().nullable().describe(described.sheet),
    delimiter: z.string().nullable().describe(described.delimiter),
    encoding: z.string().nullable().describe(described.encoding),
    add: z.array(z.string()).describe(described.add),
    ...optionalSettings,
  })
  .meta({ id: 'BatchFile', description: 'The table from which a batch was made, and how to read it' });

export const fileInfoSchema = z.object({ file: fileSchema.nullable().describe('null: the batch has no file') });

export type BatchFile = z.output<typeof fileSchema>;
export type FileSettings = Omit<BatchFile, 'size' | 'sha256'>;
