"""What every process of the engine needs: files, tasks, child processes, time and exit codes."""
