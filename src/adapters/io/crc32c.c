// CRC-32C with the processor's instruction, for Kafka's record batches. It needs no libc, so one build serves glibc and musl.

typedef unsigned long __attribute__((aligned(1), may_alias)) word;

#ifdef __aarch64__
#define STEP_WORD __builtin_aarch64_crc32cx
#define STEP_BYTE __builtin_aarch64_crc32cb
#else
#define STEP_WORD __builtin_ia32_crc32di
#define STEP_BYTE __builtin_ia32_crc32qi
#endif

int ayder_crc32c(const unsigned char *bytes, unsigned start, unsigned end) {
  unsigned long sum = 0xffffffff, at = start;
  for (; at + 8 <= end; at += 8) sum = STEP_WORD(sum, *(const word *)(bytes + at));
  for (; at < end; at++) sum = STEP_BYTE(sum, bytes[at]);
  return ~sum;
}
