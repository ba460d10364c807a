/** The data that `quorate node boot` passes to the program. Printing or serialising it shows no secret. */
export interface Handover {
	readonly wallet: string;
	readonly node: string;
	/** The share of the committed epoch; the same object as `shares[0]`. */
	readonly current: EpochShare;
	/** The committed epoch, followed by the previous one while the nodes move between them. */
	readonly shares: readonly EpochShare[];
	/** Present with `quorate node boot --tls -`. */
	readonly tls: NodeTls | undefined;
	/**
	* Overwrites the bytes of every share; reading `share` or `tls.node` throws afterwards. JavaScript cannot overwrite
	* strings, so the parsed JSON text stays in the heap until the garbage collector reuses its memory.
	*/
	readonly wipe: () => void;
}
/** This node's share of one epoch, with the epoch's public data. */
export interface EpochShare {
	readonly epoch: number;
	readonly scheme: string;
	readonly threshold: number;
	readonly index: bigint;
	/** The index of every node, by name. */
	readonly indexes: Readonly<Record<string, bigint>>;
	/** Hexadecimal values; the first is the wallet's public key. */
	readonly commitment: readonly string[];
	/** The identifier of the protocol run that generated the shares, if the program stated one. */
	readonly run: string | undefined;
	/** The 32-byte message of the epoch's test signature, for `quorate shares confirm`. */
	readonly challenge: Uint8Array;
	/** Secret. Not enumerable: `{ ...current }` does not copy it. */
	readonly share: Uint8Array;
}
export interface NodeTls {
	/** The private key and its certificate, as PEM. Secret. Not enumerable: `{ ...tls }` does not copy it. */
	readonly node: string;
	/** The root certificates of the other nodes, as PEM. */
	readonly peers: string;
}
/** The result of a key generation or refresh on one node. */
export interface NewShare {
	/** `feldman-ed25519` and `feldman-secp256k1` are verified by quorate; shares of other schemes are opaque bytes. */
	readonly scheme: string;
	readonly index: number | bigint;
	/** Hexadecimal values: the wallet's public key, followed by the other points of a Feldman commitment. */
	readonly commitment: readonly string[];
	/** The same text on all nodes of one protocol run: 1 to 128 letters, digits and `._:-`. */
	readonly run: string;
	/** At most 4 MiB. The caller wipes it. */
	readonly share: Uint8Array;
	readonly epoch?: number;
}
export type NodeErrorCode = "handover-missing" | "handover-outdated" | "handover-invalid" | "handover-wiped" | "share-invalid" | "output-terminal" | "output-failed";
/** The error of every function here. It never quotes the input, and has no `cause` that could. */
export declare class NodeError extends Error {
	override readonly name: string;
	readonly code: NodeErrorCode;
	readonly hint: string;
	constructor(code: NodeErrorCode, message: string, hint: string);
}
/**
* Reads the handover of `quorate node boot --exec` from descriptor 3, and closes the descriptor.
* @param file the file that `quorate node boot --output` wrote, to read instead. It is not deleted.
* @throws NodeError `handover-missing`, `handover-outdated`, `handover-invalid`.
*/
export declare function readHandover(file?: string): Handover;
/**
* Writes a share to standard output for `quorate shares put --from-json`, and returns when all of it is written. The
* program must print nothing else there.
* @throws NodeError `share-invalid`, `output-terminal`, `output-failed`.
*/
export declare function writeShare({ scheme, index, commitment, run, share, epoch }: NewShare): void;
