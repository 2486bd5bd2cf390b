/** The hashes of rows are part of the block format, which the `dtp` command reads too. */
export * from '../../client/formats/blocks/hash.ts';
