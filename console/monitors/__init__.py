"""The pages of monitors, which follow one process through the engine and other systems."""
