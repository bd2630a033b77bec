"""The folders with the programs of the tests' PostgreSQL, and of a newer one."""

from embedded.home import locate
from embedded.installing.programs import postgres_of, provide_program
from tools import testbench

PROGRAMS = provide_program(locate().cache, testbench.POSTGRES).parent


def provide_newer_programs():
    return provide_program(locate().cache, postgres_of(18)).parent
