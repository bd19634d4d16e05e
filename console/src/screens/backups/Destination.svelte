<script lang="ts">
  import { Field } from '../../form';

  let { location = $bindable(), passphraseFile = $bindable() }: Record<'location' | 'passphraseFile', string> =
    $props();
</script>

<Field
  label="Location"
  kind="sql"
  whole
  placeholder="/var/backups/phantomdb"
  hint="A directory that all nodes see, or s3://, gs:// or az:// with credentials in the nodes' environment."
  bind:value={location}
/>
<Field
  label="Passphrase file"
  kind="sql"
  whole
  placeholder="not encrypted"
  hint="A file on every node. Nothing can be restored without it, so keep a copy elsewhere."
  bind:value={passphraseFile}
/>
