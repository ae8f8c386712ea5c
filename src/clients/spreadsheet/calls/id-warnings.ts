/** What a user must know before choosing the id of a POST. The dashboard shows it too, without loading the table reader. */
import { option, type Sentence, sentence } from '../../../system/text-file/sentence.ts';

export function idWarnings(unit: string): Record<'keyColumn' | 'mergeEqual', Sentence> {
  return {
    keyColumn:
      'No later record may get the same id, even in another file. For monthly rents, "payee" is no id, but "month" together with "payee" is',
    mergeEqual: sentence`Only for an export that repeats its old ${unit}s, ${option('--merge-equal')} makes the whole request the id. It skips a new payment that equals an earlier one, and sends an edited ${unit} a second time`,
  };
}
