/** `dtp-cluster/proof`: verifies ledger proofs without a connection. */
export { parseProof, verifyProof, type LedgerEntry, type Proof } from './ledger/proof.ts';
