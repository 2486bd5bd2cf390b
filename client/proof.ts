/** `dtp-cluster/proof`: verifies ledger proofs without a connection. */
export {
  parseProof,
  verifyConsistency,
  verifyProof,
  type ConsistencyProof,
  type LedgerEntry,
  type Proof,
} from './ledger/proof.ts';
