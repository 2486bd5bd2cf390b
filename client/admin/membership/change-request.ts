/** Membership change requests, their validation, and the cluster shape that results from them. */
import { boundedInteger, invalid, refuseUnknown } from '../../options.ts';
import { isEmbeddedUrl } from '../../wire/embedded.ts';
import { DtpError } from '../../wire/errors.ts';
import { machineField, regionField, splitMachine } from '../../wire/placement/domains.ts';
import { shapeOf, type FullMember, type FullView, type Shape } from '../../wire/placement/full-view.ts';
import { limits } from '../../wire/limits.ts';
import { validateView } from '../../wire/placement/view-check.ts';
import { withScheme } from '../../wire/transport/scheme.ts';
import type { Member, PlacementKind } from '../../wire/placement/view.ts';

export type ChangeRequest =
  ShapeChangeRequest | { readonly replace: string; readonly url: string } | { readonly abort: true };

export interface ShapeChangeRequest {
  /** The nodes to add. */
  readonly join?: readonly JoiningNode[] | undefined;
  /** IDs of members that hand over their partitions and leave. */
  readonly drain?: readonly string[] | undefined;
  /** Ids of members that will never come back. */
  readonly dead?: readonly string[] | undefined;
  /**
   * The number of replicas of each key. Unchanged by default, except that a fully replicated cluster of one or two
   * nodes gets one replica per node as it grows, up to 3.
   */
  readonly replicas?: number | undefined;
  /** New weights by node ID. */
  readonly weights?: Readonly<Record<string, number>> | undefined;
  /** New zones by node ID; null removes the zone. */
  readonly zones?: Readonly<Record<string, string | null>> | undefined;
  /** New regions by node ID; null removes the region. Letter case is ignored. Needs feature level 4. */
  readonly regions?: Readonly<Record<string, string | null>> | undefined;
  /** New machines by node ID; null removes the machine. Letter case is ignored. Needs feature level 5. */
  readonly machines?: Readonly<Record<string, string | null>> | undefined;
  /** The rule that assigns partitions to nodes. */
  readonly placement?: PlacementKind | undefined;
}

export interface JoiningNode {
  /** An ID that the cluster has never used. */
  readonly id: string;
  /** The address at which other nodes and clients reach it. */
  readonly url: string;
  /** Defaults to 1. */
  readonly weight?: number | undefined;
  /** Its zone. By default it has none. */
  readonly zone?: string | null | undefined;
  /** Required if all members have a region; null joins without one. */
  readonly region?: string | null | undefined;
  /** The name of its machine, if that has or will have other members. */
  readonly machine?: string | null | undefined;
}

const names: Record<keyof ShapeChangeRequest, true> = {
  join: true,
  drain: true,
  dead: true,
  replicas: true,
  weights: true,
  zones: true,
  regions: true,
  machines: true,
  placement: true,
};
const replicasDefault = 3;

export function refusal(why: string, advice: string): DtpError {
  return new DtpError('change-refused', why, { advice });
}

/** @throws DtpError `invalid-argument` or `change-refused`. */
export function shapeFor(view: FullView, request: ShapeChangeRequest): Shape {
  checkRequest(request);
  const { join = [], drain = [], dead = [] } = request;
  const weights = new Map(Object.entries(request.weights ?? {}));
  const zones = new Map(Object.entries(request.zones ?? {}));
  const regions = new Map(Object.entries(request.regions ?? {}));
  const machines = new Map(Object.entries(request.machines ?? {}));
  for (const joining of join) checkJoiningNode(view, joining);
  for (const { id, region } of join) if (region === undefined && !regions.has(id)) checkRegionIsOptional(view, id);
  const altered = [...weights.keys(), ...zones.keys(), ...regions.keys(), ...machines.keys()].filter(
    (id) => !join.some((joining) => joining.id === id),
  );
  for (const id of [...drain, ...dead, ...altered]) checkMember(view, id);
  const now = shapeOf(view);
  const members = [...now.members.filter(({ id }) => !drain.includes(id) && !dead.includes(id)), ...join]
    .map(({ id, url, weight = 1, zone = null, region, machine }): Member => ({
      id,
      url: withScheme(url, false),
      weight: weights.get(id) ?? weight,
      zone: zones.has(id) ? (zones.get(id) ?? null) : zone,
      ...regionField(checkedName(`the region of ${id}`, regions.has(id) ? regions.get(id) : region)),
      ...machineField(checkedName(`the machine of ${id}`, machines.has(id) ? machines.get(id) : machine)),
    }))
    .sort((a, b) => (a.id < b.id ? -1 : 1));
  const keepsAll = now.replicationFactor === now.members.length;
  const raised = keepsAll ? Math.min(replicasDefault, members.length) : 0;
  const replicationFactor = request.replicas ?? Math.max(now.replicationFactor, raised);
  // Such clusters start on the ring only because placement makes no difference to them, so they may switch to a chain.
  const outgrowsRing = keepsAll || (now.replicationFactor === 1 && (join.length > 0 || replicationFactor > 1));
  return checked(view, {
    members,
    replicationFactor,
    placement: request.placement ?? (outgrowsRing ? 'chain' : now.placement),
  });
}

/** Returns the shape from before the change in progress, without members that have been permanently removed since. */
export function shapeBefore(view: FullView): Shape {
  if (view.change === null)
    throw refusal('No change is under way.', 'To undo a finished change, make another: dtp change, dtp drain.');
  const { from } = view.change;
  const members = from.members.flatMap((member) => {
    const present = view.members.find(({ id, state }) => id === member.id && state !== 'dead');
    return present === undefined ? [] : [{ ...member, url: present.url }];
  });
  if (members.length >= from.replicationFactor) return { ...from, members };
  throw refusal(
    `The change can’t be aborted: only ${members.length} of the previous members are left for ` +
      `${from.replicationFactor} replicas of each key.`,
    'Wait for the change to finish; dtp status shows what it is waiting for.',
  );
}

export function checkMember({ members, gone }: FullView, id: string): void {
  if (members.some((member) => member.id === id)) return;
  const removal = gone.find((each) => each.id === id);
  const why = removal === undefined ? `There is no node ${id}.` : `Node ${id} was removed in epoch ${removal.epoch}.`;
  throw refusal(why, `The members are ${members.map((member) => member.id).join(', ')}.`);
}

/** Checks that `url` is a valid address that no other member has. */
export function checkAddress({ members }: FullView, id: string, url: string): void {
  if (members.some((member) => isEmbeddedUrl(member.url)))
    throw refusal(
      'This database is embedded, so other nodes cannot reach it.',
      'Serve it first: dtp node --data DIRECTORY --url URL.',
    );
  if (!/^wss?:\/\/[^\s/]+/.test(url) || !URL.canParse(url))
    throw invalid(`the address of ${id}`, 'ws://host:port', url);
  const holder = members.find(
    (member) => member.id !== id && new URL(member.url).href === new URL(withScheme(url, false)).href,
  );
  if (holder !== undefined)
    throw refusal(`${url} is the address of node ${holder.id}.`, `Give ${id} an address of its own.`);
}

function checkRequest(request: ShapeChangeRequest): void {
  refuseUnknown(request, names, 'a change of members');
  for (const name of ['join', 'drain', 'dead'] as const)
    if (!Array.isArray(request[name] ?? [])) throw invalid(name, 'an array', request[name]);
  if (typeof (request.regions ?? {}) !== 'object' || Array.isArray(request.regions))
    throw invalid('regions', 'an object with a region for each node ID', request.regions);
  if (typeof (request.machines ?? {}) !== 'object' || Array.isArray(request.machines))
    throw invalid('machines', 'an object with a machine for each node ID', request.machines);
  if (request.replicas !== undefined) boundedInteger('replicas', request.replicas, limits.membersMax);
  if (![undefined, 'ring', 'chain'].includes(request.placement))
    throw invalid('placement', 'ring or chain', request.placement);
}

function checkJoiningNode(view: FullView, { id, url }: JoiningNode): void {
  if (!isName(id)) {
    throw invalid('id', `up to ${limits.nameLengthMax} letters, digits and hyphens`, id);
  }
  const known = view.members.find((member) => member.id === id && member.state !== 'dead');
  if (known !== undefined) {
    throw refusal(
      `Node ${id} is already a member, at ${known.url}.`,
      `Choose another id, or move it: dtp replace ${id} --with URL.`,
    );
  }
  checkAddress(view, id, url);
}

/** A node whose region was forgotten would count as a further region, and could share keys with its neighbours. */
function checkRegionIsOptional(view: FullView, id: string): void {
  const regions = new Set(shapeOf(view).members.map(({ region }) => region));
  if (regions.has(undefined)) return;
  throw refusal(
    `Node ${id} needs a region, because all members have one (${[...regions].join(', ')}).`,
    'Specify it: dtp node --join URL --region NAME.',
  );
}

function checkedName(what: string, name: string | null = null): string | null {
  if (name === null || isName(name)) return name;
  throw invalid(what, `up to ${limits.nameLengthMax} letters, digits and hyphens`, name);
}

function checked({ cluster, partitions }: FullView, shape: Shape): Shape {
  const {
    members,
    members: { length },
    replicationFactor,
  } = shape;
  const { memberWeightMin, memberWeightMax, nameLengthMax, membersMax } = limits;
  for (const { id, weight, zone } of members) {
    const isWeight = typeof weight === 'number' && weight >= memberWeightMin && weight <= memberWeightMax;
    if (!isWeight)
      throw invalid(`the weight of ${id}`, `a number from ${memberWeightMin} to ${memberWeightMax}`, weight);
    if (zone !== null && !isName(zone))
      throw invalid(`the zone of ${id}`, `up to ${nameLengthMax} letters, digits and hyphens`, zone);
  }
  if (length === 0) throw refusal('No member would be left.', 'Let another node join first (dtp node --join).');
  if (length > membersMax)
    throw refusal(`A cluster can have at most ${membersMax} members.`, 'Drain another node first (dtp drain).');
  if (length < replicationFactor) {
    throw refusal(
      `${replicationFactor} replicas of each key need as many members, and there would be ${length}.`,
      `Let another node join first (dtp node --join), or use fewer replicas: --replicas ${length}.`,
    );
  }
  const split = splitMachine(members);
  if (split !== null)
    throw refusal(`${split}.`, 'Give them the same zone and region, or give each machine a name of its own.');
  const fault = validateView({ epoch: 1, cluster, partitions, replicationFactor, members });
  if (typeof fault === 'string')
    throw refusal(`The change would result in ${fault}.`, 'Give each node an id and an address of its own.');
  return shape;
}

/** The same rule as for names in a configuration file. */
function isName(value: unknown): boolean {
  return typeof value === 'string' && /^[a-z0-9][a-z0-9-]*$/i.test(value) && value.length <= limits.nameLengthMax;
}

/** Whether the cluster already satisfies the request or is moving towards it, so that there is nothing to propose. */
export function isSatisfied(view: FullView, request: ChangeRequest): boolean {
  const memberOf = (id: string): FullMember | undefined => view.members.find((member) => member.id === id);
  if ('abort' in request) return view.change?.isReturn === true;
  if ('replace' in request)
    return memberOf(request.replace)?.url === request.url && memberOf(request.replace)?.formerUrls.length !== 0;
  const { join = [], drain = [], dead = [], replicas = view.replicationFactor, weights = {}, zones = {} } = request;
  const { members, placement } = shapeOf(view);
  const isOut = (id: string): boolean => memberOf(id)?.state === 'dead' || view.gone.some((each) => each.id === id);
  return (
    replicas === view.replicationFactor &&
    ((request.placement ?? placement) === placement || replicas === members.length) &&
    join.every(({ id, url }) => members.some((member) => member.id === id && member.url === url)) &&
    dead.every(isOut) &&
    drain.every((id) => isOut(id) || memberOf(id)?.state === 'leaving') &&
    Object.entries(weights).every(([id, weight]) => memberOf(id)?.weight === weight) &&
    Object.entries(zones).every(([id, zone]) => memberOf(id)?.zone === zone) &&
    Object.entries(request.machines ?? {}).every(([id, machine]) =>
      members.some((member) => member.id === id && member.machine === machine?.toLowerCase()),
    ) &&
    Object.entries(request.regions ?? {}).every(([id, region]) =>
      members.some((member) => member.id === id && member.region === region?.toLowerCase()),
    )
  );
}
