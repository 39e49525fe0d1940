Layout/LineLength:
  Max: 120
# The example names the types of frames in one line.
Style/ParallelAssignment:
  Enabled: false
Style/FrozenStringLiteralComment:
  Enabled: false
AllCops:
  NewCops: disable
  SuggestExtensions: false
