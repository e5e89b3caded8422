/* Wine 8 lacks bcryptprimitives.dll, from which Rust's standard library takes random numbers. */

#include <windows.h>

#include <ntsecapi.h>

__declspec(dllexport) BOOL WINAPI ProcessPrng(BYTE *buffer, SIZE_T len) {
    return RtlGenRandom(buffer, (ULONG)len) ? TRUE : FALSE;
}
