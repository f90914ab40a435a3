# The word of a bad state opens one incident and another word ends it, also across kills and a
# restore. One rule names the word that is sent, and the other one the word that is shown.
# The second rule names a receiver, so the phone hears only of the first.
add_phone site=acme
set_receiver site=acme name=night kind=ntfy by=acme
add_device site=acme device=freezer kind=private
add_device site=acme device=truck kind=private
add_state_alarm site=acme device=freezer word=sent by=acme to=omitted
add_state_alarm site=acme device=truck word=shown by=acme to=night
move_door site=acme device=freezer position=open form=mqtt kill=yes
move_door site=acme device=freezer position=open form=http kill=no
move_door site=acme device=truck position=open form=http kill=no
restart site=acme signal=TERM
move_door site=acme device=freezer position=closed form=http kill=no
acknowledge site=acme device=truck topic=door incident=0 by=acme kill=no
change_alarm site=acme device=truck topic=door change=reminders kill=no
back_up site=acme by=acme waiting=no
restore site=acme machine=new partners=awaited
move_door site=acme device=truck position=closed form=mqtt kill=yes
move_door site=acme device=truck position=open form=mqtt kill=no
