-- The ones among these request keys that a batch of the tenant has. Index used: batches_request_key.
create function fn.stored_request_keys(p_tenant text, p_keys text[]) returns text[] language plpgsql stable as $$
begin
  if p_keys = '{}' then return p_keys; end if;
  return array(
    select u.key from unnest(p_keys) u (key)
     where exists (select from sluice.batches b where b.tenant = p_tenant and b.request_key = u.key offset 0));
end $$;
