/** The messages about the records of versioned spaces (PROTOCOL.md, *Schema versions*). */
import * as field from './field-types.ts';

const { message, request, atMost, bound, bytes, epoch, orNull, uint, value } = field;
const space = ['space', bound] as const;
const version = ['version', uint] as const;

export const levelOfSchemaVersions = 6;
export const restoredSpacesPerMessage = 20;

/** Why a node has refused a write, in the extension `reason` of `failed`. */
export type SpaceRefusal =
  'claim' | 'table' | 'newer-row' | 'older-row' | 'undeclared-field' | 'lookup' | 'tenant' | 'erased';

export const spaceMessages = {
  /* Between client and node */
  /** With the extension `anyGroup`, the client's epoch, the answer is the newest copy among a majority of any replica group. */
  spaceWanted: message(280, request, space),
  /**
   * Replaces the record if its version is `seen`, and fails with `conflict` otherwise. Nil keeps it. The answer is sent once
   * the nodes enforce the record. With the extension `onlyNewFunctions`, it only adds the `functions` of versions that have none.
   */
  setSpace: message(281, request, space, ['seen', uint], ['record', value]),
  /** While a restore has closed the cluster: the spaces from `from` and below `to` have exactly these records. */
  restoreSpaces: message(
    282,
    request,
    ['from', bound],
    ['to', orNull(bound)],
    ['records', atMost(restoredSpacesPerMessage, bound, bytes)],
  ),
  /** `version` is that of the record's system key. */
  spaceIs: message(283, request, version, ['record', value]),

  /* Between nodes */
  /** Requests `spaceReady` if the receiver enforces this version of the record, and has no vote from before it. */
  spaceProbe: message(284, space, version),
  spaceReady: message(285, space, version),
  /** Requests the receiver's copy of the record. */
  spaceCopyWanted: message(286, request, epoch, space),
  spaceCopy: message(287, request, version, ['record', value]),
};

type Named<N extends keyof typeof spaceMessages> = field.Declared<(typeof spaceMessages)[N]>;
export type SpaceRequest = Named<'spaceWanted' | 'setSpace' | 'restoreSpaces'>;
export type SpaceIs = Named<'spaceIs'>;
