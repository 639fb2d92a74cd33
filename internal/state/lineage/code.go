//go:build (linux || darwin || windows) && (amd64 || arm64)

package lineage

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"runtime"
	"sort"
	"unsafe"
)

// Function literals are numbered rather than named, so they are identified by a hash of their machine code. The hash is
// stable across builds with the same compiler, unless the code contains addresses that machineCodeHash cannot
// normalize. A function with such addresses can be distinguished from others only within one build.

// maxCodeBytes is the number of bytes of a function that are hashed.
const maxCodeBytes = 4096

// machineCodeHash returns a hash of the function that begins at entry.
func machineCodeHash(entry uintptr) string {
	size := 1 + sort.Search(maxCodeBytes-1, func(i int) bool { return !isInFunction(entry+1+uintptr(i), entry) })
	code := unsafe.Slice(*(**byte)(unsafe.Pointer(&entry)), size)
	if runtime.GOARCH == "amd64" {
		code = stripAMD64Relocations(code, entry)
	} else {
		code = stripARM64Relocations(code, entry)
	}
	sum := sha256.Sum256(code)
	return hex.EncodeToString(sum[:8])
}

func isInFunction(pc, entry uintptr) bool {
	f := runtime.FuncForPC(pc)
	return f != nil && f.Entry() == entry
}

// stripAMD64Relocations returns amd64 code without the relative addresses of other functions and data, which vary between
// builds. A call's displacement is replaced by the callee's name.
func stripAMD64Relocations(code []byte, entry uintptr) (out []byte) {
	const distance = 4 // bytes
	for i := 0; i < len(code); i++ {
		out = append(out, code[i])
		rest := code[i+1:]
		switch code[i] {
		case 0xE8, 0xE9: // CALL, JMP
			if len(rest) < distance {
				continue
			}
			to := entry + uintptr(i+1+distance) + uintptr(int32(binary.LittleEndian.Uint32(rest)))
			if callee := calleeName(to, entry); callee != "" {
				out = append(out, callee...)
				i += distance
			}
		case 0x8D, 0x8B, 0x89, 0x83, 0x80, 0x10, 0x11, 0x28, 0x39, 0x3B: // LEA, MOV, CMP and MOVUPS may refer to data
			const operands, relative = 0xC7, 0x05
			if len(rest) > distance && rest[0]&operands == relative {
				out = append(out, rest[0])
				i += 1 + distance
			}
		}
	}
	return out
}

// stripARM64Relocations is stripAMD64Relocations for arm64, where ADRP and the instruction after it form an address.
func stripARM64Relocations(code []byte, entry uintptr) (out []byte) {
	const pageBits, pageOffsetBits = 0x60FFFFE0, 0x003FFC00
	afterADRP := false
	for i := 0; i+4 <= len(code); i += 4 {
		instruction := binary.LittleEndian.Uint32(code[i:])
		isADRP := instruction&0x9F000000 == 0x90000000
		switch {
		case isADRP:
			instruction &^= pageBits
		case afterADRP:
			instruction &^= pageOffsetBits
		case instruction&0x7C000000 == 0x14000000: // B, BL
			if callee := calleeName(entry+uintptr(i)+uintptr(int32(instruction<<6)>>4), entry); callee != "" {
				out, instruction = append(out, callee...), instruction>>26
			}
		}
		out, afterADRP = binary.LittleEndian.AppendUint32(out, instruction), isADRP
	}
	return out
}

// calleeName returns the name of the function that begins at the target address. It returns "" if no function begins
// there, or if the call is recursive.
func calleeName(target, caller uintptr) string {
	if f := runtime.FuncForPC(target); target != caller && f != nil && f.Entry() == target {
		return funcLiteralPattern.ReplaceAllString(f.Name(), "")
	}
	return ""
}
