-- A limit by partition has a window for each key. With a fillfactor of 30, a page held three windows, so claims often had to
-- extend the table. At 70, a page holds seven, and still has room for updates.
ALTER TABLE "sluice"."rate_windows" SET (fillfactor = 70);
