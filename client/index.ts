/** The public surface of the client: what `import ... from 'dtp-cluster'` gives. */
/// <reference types="node" preserve="true" />
export { connect, Database } from './database.ts';
export type { Key, KeyPart } from './keys.ts';
export type { ConnectOptions, OperationOptions, TransactionOptions, WriteOptions } from './options.ts';
export type { NodeRecoveryPoints, RecoveryPoint } from './admin/recovery-points.ts';
export type { ChangePlan, NodePlan } from './admin/change-plan.ts';
export type { Newcomer, ShapeWish, Wish } from './admin/wish.ts';
export type { ChangeStatus } from './wire/change-status.ts';
export type { FullMember, FullView } from './wire/full-view.ts';
export type { VersionedView } from './wire/full-view-codec.ts';
export type { ClientStats } from './routing.ts';
export type { Settled } from './admin/operator-decision.ts';
export type { RestartAndWaitOptions, Restarted, RestartOrder } from './admin/restart-and-wait.ts';
export type { NodeLevel, NodeStatus } from './admin/status.ts';
export type { Written } from './single.ts';
export { space } from './space.ts';
export type { Schema, Space, TypedKey } from './space.ts';
export type { Story, TransactionSummary } from './admin/trace.ts';
export type { StoryDecision, StoryEvent, StoryMessage, StoryVote, StoryWhat } from './admin/trace-event.ts';
export type { Bounds, Transaction, VersionedValue } from './transaction.ts';
export { upgradeIn } from './admin/upgrade.ts';
export type { NodeRelease, Upgrade } from './admin/upgrade.ts';
export type { NodeVerification, PartitionDivergence, ReplicaFaults, Verification, VerifyOptions } from './admin/verify.ts';
export { BoundCrossed, DtpError, errorCodes, TransactionOutcomeUnknown, type ErrorCode } from './wire/errors.ts';
export { limits } from './wire/limits.ts';
export { commitProtocols, type CommitProtocolName as CommitProtocol } from './wire/protocols.ts';
export type { Work } from './wire/work.ts';
export { nodeFlags } from './node-flags.ts';
