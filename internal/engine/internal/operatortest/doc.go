// Package operatortest has the fixtures and checks that the unit tests of several families of operators share. Only tests
// import it.
package operatortest
