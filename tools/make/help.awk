# Prints the described targets of the given makefiles.
# With -v all=1, it includes the uncommon ones. With -v group=bench or group=chaos, it prints that group's names instead.

BEGIN { FS = ":.* #[#:] " }

!/^[a-z0-9-]+:.* #[#:] / { next }

group {
    if (sub("^" group "-", "", $1)) printf "  make %s NAME=%-18s %s\n", group, $1, $2
    next
}

/^(bench|chaos)-/ { next }

all { printf "  make %-20s %s\n", $1, $2 }

!all && / ## / { printf "  make %-13s %s\n", $1, $2 }
