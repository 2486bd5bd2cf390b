/** Validates manifests against the Kubernetes API schemas. */
import { Deployment } from 'kubernetes-models/apps/v1/Deployment';
import { StatefulSet } from 'kubernetes-models/apps/v1/StatefulSet';
import { PodDisruptionBudget } from 'kubernetes-models/policy/v1/PodDisruptionBudget';
import { Service } from 'kubernetes-models/v1/Service';
import { parseAllDocuments } from 'yaml';

const models = { Service, PodDisruptionBudget, StatefulSet, Deployment };

/** Returns the resources by kind. Throws if one is invalid. */
export function validResources(text: string) {
  const resources = parseAllDocuments(text, { version: '1.1' }).map((document) => document.toJS());
  for (const resource of resources) if (resource.kind in models) new models[resource.kind](resource).validate();
  return Object.fromEntries(resources.map((resource) => [resource.kind, resource]));
}
