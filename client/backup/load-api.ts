/** Loads the backup code on first use. It has a module of its own for the reason in config/load-find.ts. */
export const loadApi = (): Promise<typeof import('./api.ts')> => import('./api.ts');
