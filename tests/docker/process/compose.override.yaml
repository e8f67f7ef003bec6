services:
  a:
    environment: { OVERRIDDEN: from the override file }
