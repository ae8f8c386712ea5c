-- A search of a BRIN index reads every range of pages that has no summary. Without this option, only a vacuum of the
-- table writes summaries, and that waits until the table has grown by a fifth.
ALTER INDEX "sluice"."attempts_started" SET (autosummarize = on);--> statement-breakpoint
ALTER INDEX "sluice"."done_jobs_ended" SET (autosummarize = on);
