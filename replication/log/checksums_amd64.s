#include "go_asm.h"
#include "textflag.h"

// EIGHT adds eight bytes of each of three chunks to their checksums.
#define EIGHT(at) \
	CRC32Q (at)(SI), AX;                   \
	CRC32Q (at+const_chunkBytes)(SI), BX;  \
	CRC32Q (at+2*const_chunkBytes)(SI), CX

// func sumThreeSSE42(chunks *[3 * chunkBytes]byte) (a, b, c uint32)
TEXT ·sumThreeSSE42(SB), NOSPLIT, $0-20
	MOVQ chunks+0(FP), SI
	LEAQ const_chunkBytes(SI), DI
	MOVL $-1, AX
	MOVL AX, BX
	MOVL AX, CX

line:
	// A prefetch beyond the end never faults.
	PREFETCHT1 1024(SI)
	PREFETCHT1 (1024+const_chunkBytes)(SI)
	PREFETCHT1 (1024+2*const_chunkBytes)(SI)
	EIGHT(0)
	EIGHT(8)
	EIGHT(16)
	EIGHT(24)
	EIGHT(32)
	EIGHT(40)
	EIGHT(48)
	EIGHT(56)
	ADDQ $64, SI
	CMPQ SI, DI
	JNE  line

	NOTL AX
	NOTL BX
	NOTL CX
	MOVL AX, a+8(FP)
	MOVL BX, b+12(FP)
	MOVL CX, c+16(FP)
	RET
