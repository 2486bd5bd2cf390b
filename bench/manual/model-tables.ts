/** The tables about cluster sizes and simulated distances. */
import { clients, layouts, slowDiskMs, slowLinkMs } from '../networks/layout.ts';
import { missesGoal, type Cell } from '../networks/simulated.ts';
import type { ModelFigures } from '../scale/model.ts';
import type { OperationName } from '../scale/operations.ts';
import { tenantRows, type TenantFigures } from '../scale/real-tenants.ts';
import { modelPicture } from '../scale/report.ts';
import { distinct, figure, markdownTable, type Section, type Table } from './section.ts';

const operationTitles: Partial<Record<OperationName, string>> = {
  get: 'Get',
  put: 'Put',
  'family-list': 'List of ten keys in a family',
  list: 'List of ten plain keys, 64 callers in all',
  transfer: 'Transfer without contention',
  job: 'Job with `job.done`, in one queue',
  'tuned-order-entry': 'Tuned order entry, a warehouse and two callers per node',
  'tenant-order-entry': 'Order entry with tenants',
  'help-desk': 'Help desk with families, four customers and eight callers per node',
  'tenant-help-desk': 'Help desk with tenants',
};

const modelled = (name: string, operations: readonly OperationName[], seconds: number): Section => ({
  name: `scale-${name}`,
  command: `scale --operation ${operations.join()}`,
  trial: '--nodes 3 --calls 1',
  seconds,
});

export const scale: Table<{ model: ModelFigures[] }> = {
  name: 'scale',
  isSimulated: true,
  sections: [
    modelled('keys', ['get', 'put', 'family-list', 'list'], 50),
    modelled('transactions', ['transfer', 'job'], 50),
  ],
  text: (reports) => {
    const all = reports.flatMap(({ model }) => model);
    const rows = distinct(all.map(({ operation }) => operation)).map((name) => [
      operationTitles[name] ?? name,
      ...all.filter(({ operation }) => operation === name).map(({ perSecond }) => figure(perSecond)),
    ]);
    return markdownTable(['modelled calls/s', ...distinct(all.map(({ nodes }) => `${nodes} nodes`))], rows);
  },
  plot: (reports) => modelPicture(reports.flatMap(({ model }) => model)),
};

export const applications: typeof scale = {
  name: 'applications',
  isSimulated: true,
  sections: [
    modelled('order-entry', ['tuned-order-entry', 'tenant-order-entry'], 400),
    modelled('help-desk', ['help-desk', 'tenant-help-desk'], 400),
  ],
  text: scale.text,
};

export const realTenants: Table<{ tenants: TenantFigures[] }> = {
  name: 'tenants',
  sections: [
    {
      name: 'tenants',
      command: 'scale --part tenants --warm-seconds 15',
      trial: '--warm-seconds 0 --turns 1',
      seconds: 180,
    },
  ],
  text: ([{ tenants }]) => {
    const [head, ...rows] = tenantRows(tenants);
    return markdownTable(head, rows);
  },
};

const faultTitles = {
  healthy: 'Healthy',
  'link n1': `${slowLinkMs} ms more on n1's links`,
  'disk n1': `${slowDiskMs} ms more on n1's disk`,
  'down n1': 'n1 is down',
};

export const networks: Table<{ simulated: (Cell & { name: string })[] }> = {
  name: 'networks',
  isSimulated: true,
  sections: [{ name: 'networks', command: 'networks --part simulated', trial: '--part simulated', seconds: 25 }],
  text: ([{ simulated: cells }]) => {
    const places = Object.keys(layouts);
    const setsOf = (name: string): string =>
      clients
        .map((client) =>
          cells.find((cell) => cell.name === name && cell.client === client && cell.call === 'set')!.ms.toFixed(1),
        )
        .join(', ');
    const rows = Object.entries(faultTitles).map(([fault, title]) => [
      title,
      ...places.map((place) => setsOf(`${place}, ${fault}`)),
    ]);
    const met = cells.filter((cell) => !missesGoal(cell)).length;
    const summary = `${met} of ${cells.length} latencies are within 1.25 times what the distances allow, or 1.5 times for jobs.`;
    return `${markdownTable(['ms per set beside n1, n2 and n3', ...places], rows)}\n\n${summary}`;
  },
};
