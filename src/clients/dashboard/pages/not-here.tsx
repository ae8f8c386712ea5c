/** A link to a batch or job that this tenant does not have. The text is the same whether or not another tenant has it. */
import { shownTenant } from '../access.ts';
import { InOtherTenants } from '../other-tenants.tsx';

export function NotHere({ kind, path }: { readonly kind: 'batch' | 'job'; readonly path: string }) {
  return (
    <div class="headline">
      <h1>
        The tenant {shownTenant.value} has no such {kind}
      </h1>
      <p>
        It may belong to another tenant, or have been deleted.
        <InOtherTenants path={path} />
      </p>
    </div>
  );
}
