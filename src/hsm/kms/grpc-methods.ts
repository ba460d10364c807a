import { randomUUID } from 'node:crypto';
import { type PinSource, parseSealSettings, SENSITIVE_SEAL_SETTINGS } from './configuration.ts';
import { SEAL_TYPE } from './envelope.ts';
import { GrpcError, GRPC_NOT_FOUND } from './grpc.ts';
import type { PluginLogger } from './log.ts';
import {
  decodeKmsWrapperRequest,
  encodeBlobInfo,
  encodeSetConfigResponse,
  encodeSensitiveFieldsResponse,
} from './protobuf-messages.ts';
import { encodeProtobuf } from '../../core/protobuf.ts';
import { HsmSeal } from './seal.ts';
import type { GrpcMethods, GrpcUnaryHandler } from './grpc-server.ts';
import { type SealHealth, SealHealthRegistry } from './process-title.ts';
import { HsmTokenClient } from './hsm-token-client.ts';
import type { HsmWorkerScript } from './hsm-token-worker.ts';

interface WrapperDependencies {
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly log: PluginLogger;
  /** Told at each change which tokens of any seal are missing. */
  readonly tell: (state: SealHealth) => void;
  readonly program: HsmWorkerScript;
  /** Told where the PINs are, before any library sees one. */
  readonly keepBack: (pins: readonly PinSource[]) => void;
  /** The server wants the process to end. */
  readonly shutdown: () => void;
}

const EMPTY = new Uint8Array();
const nothing: GrpcUnaryHandler = () => Promise.resolve(EMPTY.slice());
const SERVING = 1;

/** Everything that OpenBao 2.7.2 calls of a KMS plugin. */
export function createKmsMethods(surroundings: WrapperDependencies): GrpcMethods {
  const seals = new Map<string, HsmSeal>();
  const { log } = surroundings;
  const states = new SealHealthRegistry(surroundings.tell);

  const of = (id: string): HsmSeal => {
    const seal = seals.get(id);
    if (seal === undefined) throw new GrpcError(GRPC_NOT_FOUND, 'instance not found');
    return seal;
  };
  const wrapper =
    (
      answer: (request: ReturnType<typeof decodeKmsWrapperRequest>, seal: HsmSeal) => Uint8Array | Promise<Uint8Array>,
    ): GrpcUnaryHandler =>
    async (bytes) => {
      const request = decodeKmsWrapperRequest(bytes);
      return answer(request, of(request.wrapperId));
    };

  const setConfig: GrpcUnaryHandler = async (bytes) => {
    const { config, disallowEnvironment } = decodeKmsWrapperRequest(bytes).options;
    const id = randomUUID();
    const seal = await configure(config, disallowEnvironment, { ...surroundings, tell: states.add(id) }).catch(
      (error: unknown) => {
        states.remove(id);
        throw error;
      },
    );
    seals.set(id, seal);
    log('info', `configured: ${seal.description}`);
    void seal.lookAhead();
    return encodeSetConfigResponse(id, { tokens: seal.description });
  };

  return {
    unary: {
      '/pb.Wrapper/SetConfig': setConfig,
      '/pb.Wrapper/Type': wrapper(() => encodeProtobuf([10, SEAL_TYPE])),
      '/pb.Wrapper/KeyId': wrapper(async (_, seal) => encodeProtobuf([10, await seal.keyId()])),
      '/pb.Wrapper/Encrypt': wrapper(async ({ plaintext, options }, seal) =>
        encodeProtobuf([10, encodeBlobInfo(await seal.encrypt(plaintext, options.aad))]),
      ),
      '/pb.Wrapper/Decrypt': wrapper(async ({ blob, options }, seal) => {
        const plaintext = await seal.decrypt(blob, options.aad);
        try {
          return encodeProtobuf([10, plaintext]);
        } finally {
          plaintext.fill(0);
        }
      }),
      // Called by sys/init before any key is stored: an encryption that failed later would leave a server that counts as
      // initialised and can never be unsealed. (Raft storage is begun by then: its folder has to be emptied.) Nobody else
      // calls it: OpenBao 2.7.2 does not repeat it to a plugin that replaces one that died. And if it did, nothing would
      // tell that from the first time, for which such a plugin may be launched too.
      '/pb.Wrapper/Init': wrapper(async (_, seal) => {
        await seal.prove(seal.settings.encryptMin);
        return EMPTY.slice();
      }),
      '/pb.Wrapper/Finalize': wrapper(({ wrapperId }, seal) => {
        seals.delete(wrapperId);
        states.remove(wrapperId);
        seal.close();
        return EMPTY.slice();
      }),
      '/metadata.Metadata/Get': () => Promise.resolve(encodeSensitiveFieldsResponse(SENSITIVE_SEAL_SETTINGS)),
      '/grpc.health.v1.Health/Check': () => Promise.resolve(encodeProtobuf([1, SERVING])),
      '/plugin.GRPCController/Shutdown': (bytes) => {
        surroundings.shutdown();
        return nothing(bytes);
      },
    },
    silent: new Set(['/plugin.GRPCBroker/StartStream', '/plugin.GRPCStdio/StreamStdio']),
  };
}

async function configure(
  config: ReadonlyMap<string, string>,
  disallowEnvironment: boolean,
  { env, log, tell, program, keepBack }: WrapperDependencies,
): Promise<HsmSeal> {
  const settings = parseSealSettings(config, env, disallowEnvironment);
  keepBack(settings.tokens.map(({ pin }) => pin));
  const tokens = settings.tokens.map((one) => new HsmTokenClient(one, program, settings.timeout * 1000));
  const seal = new HsmSeal(settings, tokens, log, tell);
  try {
    await seal.load();
    return seal;
  } catch (error) {
    seal.close();
    throw error;
  }
}
