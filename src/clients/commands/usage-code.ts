/** The exit code for wrong arguments. The commands of a client have their own, because their 1 means that some items failed. */
import type { Command } from 'commander';

export const usageCode = 2;

const commandsWithUsageCode = new WeakSet<Command>();

export function withUsageCode(command: Command): Command {
  commandsWithUsageCode.add(command);
  return command;
}

export function usageCodeOf(command: Command): number {
  return commandsWithUsageCode.has(command) ? usageCode : 1;
}
