import type { Findable } from "../search.ts";
export const DISK_PLANTED = {} as Record<string, Findable<never> & { plant(): () => void }>;
export type DiskBug = keyof typeof DISK_PLANTED;
