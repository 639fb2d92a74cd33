#include "textflag.h"

// BROADCAST fills the vector register with copies of the byte argument.
#define BROADCAST(argument, vector) \
	MOVBLZX argument, AX    \
	IMULL   $0x01010101, AX \
	MOVQ    AX, vector      \
	PSHUFL  $0, vector, vector

// func vectorizedFieldOffsets(offsets []int, record []byte, comma, quote byte) int
TEXT ·vectorizedFieldOffsets(SB), NOSPLIT, $0-64
	MOVQ offsets_base+0(FP), DI
	MOVQ offsets_len+8(FP), R8
	MOVQ record_base+24(FP), SI
	MOVQ record_len+32(FP), R9
	SUBQ $16, R8                // R8: the highest count that leaves room for another block
	SUBQ $16, R9                // R9: the position of the last block
	JLT  decline
	BROADCAST(comma+48(FP), X0)
	BROADCAST(quote+49(FP), X1)
	PXOR X2, X2                 // X2: nonzero once a quote is found
	XORL BX, BX                 // BX: the number of offsets stored
	XORL DX, DX                 // DX: the position of the first byte not yet examined

block:
	CMPQ BX, R8
	JGT  decline
	CMPQ DX, R9
	JGT  tail
	MOVOU    (SI)(DX*1), X3
	MOVO     X3, X4
	PCMPEQB  X1, X4
	POR      X4, X2
	PCMPEQB  X0, X3
	PMOVMSKB X3, AX             // AX: bit i is set if there is a comma at DX+i

commas:
	TESTL AX, AX
	JZ    next

comma:
	BSFL AX, CX
	LEAQ 1(DX)(CX*1), CX
	MOVQ CX, (DI)(BX*8)
	INCQ BX
	LEAL -1(AX), CX
	ANDL CX, AX
	JNZ  comma

next:
	ADDQ $16, DX
	JMP  block

tail:
	// The last block ends with the record. It overlaps the previous block by CX bytes, whose commas are discarded.
	MOVQ DX, CX
	SUBQ R9, CX
	CMPQ CX, $16
	JGE  done
	MOVOU    (SI)(R9*1), X3
	MOVO     X3, X4
	PCMPEQB  X1, X4
	POR      X4, X2
	PCMPEQB  X0, X3
	PMOVMSKB X3, AX
	SHRL     CX, AX
	JMP      commas

done:
	PMOVMSKB X2, AX
	TESTL    AX, AX
	JNZ      decline
	MOVQ     BX, ret+56(FP)
	RET

decline:
	MOVQ $-1, ret+56(FP)
	RET
