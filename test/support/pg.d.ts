// node-postgres has no types of its own. These are the parts that the tests use.

declare module "pg" {
  class Client {
    constructor(url: string);
    connect(): Promise<void>;
    query(text: string, values?: unknown[]): Promise<{ rows: unknown[] }>;
    query(config: {
      text: string;
      rowMode: "array";
      types: { getTypeParser(oid: number): (text: string) => unknown };
    }): Promise<{ rows: unknown[][] }>;
    on(event: "error", listener: (error: Error) => void): this;
    off(event: "error", listener: (error: Error) => void): this;
    end(): Promise<void>;
  }
  interface Pool extends Omit<Client, "connect"> {
    readonly totalCount: number;
    connect(): Promise<Client & { release(isBroken?: boolean): void }>;
  }
  const pg: { Client: typeof Client; Pool: new (options: { connectionString: string }) => Pool };
  export default pg;
}
