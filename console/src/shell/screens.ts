import Activity from '@lucide/svelte/icons/activity';
import ChartBar from '@lucide/svelte/icons/chart-bar-decreasing';
import DatabaseBackup from '@lucide/svelte/icons/database-backup';
import Gauge from '@lucide/svelte/icons/gauge';
import KeyRound from '@lucide/svelte/icons/key-round';
import Lightbulb from '@lucide/svelte/icons/lightbulb';
import ListChecks from '@lucide/svelte/icons/list-checks';
import ListTree from '@lucide/svelte/icons/list-tree';
import Server from '@lucide/svelte/icons/server';
import Terminal from '@lucide/svelte/icons/square-terminal';
import Table from '@lucide/svelte/icons/table-2';
import Workflow from '@lucide/svelte/icons/workflow';
import type { Component } from 'svelte';

export interface Screen {
  /** In lower case, the screen's path. */
  title: string;
  /** A heading above this and the following screens. */
  group?: string;
  icon: typeof Gauge;
  load: () => Promise<{ default: Component }>;
}

export const SCREENS: Screen[] = [
  { title: 'Overview', icon: Gauge, load: () => import('../screens/overview/Overview.svelte') },
  { title: 'Query', group: 'Develop', icon: Terminal, load: () => import('../screens/query/Query.svelte') },
  { title: 'Data', icon: Table, load: () => import('../screens/data/Data.svelte') },
  { title: 'Schema', icon: Workflow, load: () => import('../screens/schema/Schema.svelte') },
  { title: 'Plan', group: 'Tune', icon: ListTree, load: () => import('../screens/plan/Plan.svelte') },
  { title: 'Statements', icon: ChartBar, load: () => import('../screens/statements/Statements.svelte') },
  { title: 'Advice', icon: Lightbulb, load: () => import('../screens/advice/Advice.svelte') },
  { title: 'Activity', group: 'Operate', icon: Activity, load: () => import('../screens/activity/Activity.svelte') },
  { title: 'Cluster', icon: Server, load: () => import('../screens/cluster/Cluster.svelte') },
  { title: 'Work', icon: ListChecks, load: () => import('../screens/work/Work.svelte') },
  { title: 'Backups', icon: DatabaseBackup, load: () => import('../screens/backups/Backups.svelte') },
  { title: 'Access', icon: KeyRound, load: () => import('../screens/access/Access.svelte') },
];
