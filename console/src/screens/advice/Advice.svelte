<script lang="ts">
  import CircleCheck from '@lucide/svelte/icons/circle-check';
  import { propose } from '../../state/action.svelte';
  import { Resource } from '../../state/resource.svelte';
  import Badge from '../../ui/Badge.svelte';
  import { plural } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import Table from '../../ui/Table.svelte';
  import Indexes from './Indexes.svelte';
  import { advise, type Finding } from './rules';

  const resource = new Resource(advise);
</script>

{#snippet actions({ subject, fix, drops }: Finding)}
  {#if fix}<button class="small" onclick={() => propose(`Fix ${subject}`, fix, { typedName: drops })}>
      Review fix
    </button>{/if}
{/snippet}

<div class="page">
  <Indexes />
  <Loaded {resource}>
    {#snippet children(rules)}
      {#each rules.filter(({ findings }) => findings.length) as { title, why, findings } (title)}
        <Panel {title} about={why}>
          {#snippet tools()}<Badge tone="warning" text={plural(findings.length, 'finding')} />{/snippet}
          <Table
            rows={findings}
            empty=""
            columns={[
              { label: 'Object', key: 'subject' },
              { label: 'Finding', key: 'detail', wide: true },
              { label: 'Actions', cell: actions },
            ]}
          />
        </Panel>
      {/each}
      <Panel title="Checks without findings" about="As far as your role can see">
        {#snippet tools()}<button onclick={() => resource.reload()}>Check again</button>{/snippet}
        <div class="padded stack">
          {#each rules.filter(({ findings }) => !findings.length) as { title } (title)}
            <p class="row"><CircleCheck size={16} color="var(--good)" />{title}</p>
          {/each}
        </div>
      </Panel>
    {/snippet}
  </Loaded>
</div>
