/** Former names of public types. They were released, so they remain as aliases. */
import type { Story as Trace } from './admin/trace.ts';
import type { TraceDecision, TraceEvent, TraceEventKind, TraceMessage, TraceVote } from './admin/trace-event.ts';
import type { ChangeRequest, JoiningNode, ShapeChangeRequest } from './admin/membership/change-request.ts';
import type { ReadTimestamp } from './ranges/instant.ts';

/** @deprecated Use `ChangeRequest`. */
export type Wish = ChangeRequest;
/** @deprecated Use `ShapeChangeRequest`. */
export type ShapeWish = ShapeChangeRequest;
/** @deprecated Use `JoiningNode`. */
export type Newcomer = JoiningNode;
/** @deprecated Use `ReadTimestamp`. */
export type Instant = ReadTimestamp;
/** @deprecated Use `Trace`. */
export type Story = Trace;
/** @deprecated Use `TraceDecision`. */
export type StoryDecision = TraceDecision;
/** @deprecated Use `TraceEvent`. */
export type StoryEvent = TraceEvent;
/** @deprecated Use `TraceMessage`. */
export type StoryMessage = TraceMessage;
/** @deprecated Use `TraceVote`. */
export type StoryVote = TraceVote;
/** @deprecated Use `TraceEventKind`. */
export type StoryWhat = TraceEventKind;
