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
import { type SealHealth, SealHealthAggregator } from './process-title.ts';
import { HsmTokenClient } from './hsm-token-client.ts';
import type { HsmWorkerScript } from './hsm-token-worker.ts';

interface WrapperDependencies {
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly log: PluginLogger;
  /** Called with the merged health of all seals whenever it changes. */
  readonly onHealthChange: (state: SealHealth) => void;
  readonly program: HsmWorkerScript;
  /**
   * Called with the PIN sources before any library is loaded, so that library output containing a PIN is not logged.
   */
  readonly registerPinSources: (pins: readonly PinSource[]) => void;
  /** Called when the server asks the process to exit. */
  readonly shutdown: () => void;
}

const EMPTY = new Uint8Array();
const respondEmpty: GrpcUnaryHandler = () => Promise.resolve(EMPTY.slice());
const SERVING = 1;

/** Creates handlers for every method that OpenBao 2.7.2 calls on a KMS plugin. */
export function createKmsMethods(dependencies: WrapperDependencies): GrpcMethods {
  const seals = new Map<string, HsmSeal>();
  const { log } = dependencies;
  const states = new SealHealthAggregator(dependencies.onHealthChange);

  const getSeal = (id: string): HsmSeal => {
    const seal = seals.get(id);
    if (seal === undefined) throw new GrpcError(GRPC_NOT_FOUND, 'instance not found');
    return seal;
  };
  const wrapper =
    (
      handle: (request: ReturnType<typeof decodeKmsWrapperRequest>, seal: HsmSeal) => Uint8Array | Promise<Uint8Array>,
    ): GrpcUnaryHandler =>
    async (bytes) => {
      const request = decodeKmsWrapperRequest(bytes);
      return handle(request, getSeal(request.wrapperId));
    };

  const setConfig: GrpcUnaryHandler = async (bytes) => {
    const { config, disallowEnvironment } = decodeKmsWrapperRequest(bytes).options;
    const id = randomUUID();
    const seal = await configure(config, disallowEnvironment, {
      ...dependencies,
      onHealthChange: states.add(id),
    }).catch((error: unknown) => {
      states.remove(id);
      throw error;
    });
    seals.set(id, seal);
    log('info', `configured: ${seal.description}`);
    void seal.runStartupSelfTest();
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
      // Called by sys/init before any key is stored. An encryption that failed later would leave a server that counts
      // as initialised and can never be unsealed. (Raft storage already exists by then, so its folder must be emptied.)
      // There is no other caller: OpenBao 2.7.2 does not repeat the call to a plugin restarted after a crash. A repeat
      // could not be distinguished from the first call, which may also go to a restarted plugin.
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
        dependencies.shutdown();
        return respondEmpty(bytes);
      },
    },
    silent: new Set(['/plugin.GRPCBroker/StartStream', '/plugin.GRPCStdio/StreamStdio']),
  };
}

async function configure(
  config: ReadonlyMap<string, string>,
  disallowEnvironment: boolean,
  { env, log, onHealthChange, program, registerPinSources }: WrapperDependencies,
): Promise<HsmSeal> {
  const settings = parseSealSettings(config, env, disallowEnvironment);
  registerPinSources(settings.tokens.map(({ pin }) => pin));
  const tokens = settings.tokens.map((one) => new HsmTokenClient(one, program, settings.timeoutSeconds * 1000));
  const seal = new HsmSeal(settings, tokens, log, onHealthChange);
  try {
    await seal.load();
    return seal;
  } catch (error) {
    seal.close();
    throw error;
  }
}
