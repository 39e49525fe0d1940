"""Predicts when the store will reach its quota, suggests remedies, and decides when to clear the NOSPACE alarm."""
