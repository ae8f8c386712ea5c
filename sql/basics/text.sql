-- The start of a text. In a database with the encoding SQL_ASCII, `left` counts bytes, and PostgreSQL refuses to send half a
-- character. So the last character is dropped there.
create function fn.start_of(p_text text, p_max int) returns text language sql stable as $$
  select case when length(p_text) > p_max and current_setting('server_encoding') = 'SQL_ASCII'
              then regexp_replace(left(p_text, p_max), '[\xC0-\xFF][\x80-\xBF]*$', '') else left(p_text, p_max) end
$$;
